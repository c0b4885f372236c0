// The clients of the benchmark `crowd`. It reads one JSON command per line, and prints one JSON line when that is done.
// Each client has its own connections and its own source address. There are two kinds: etcd's Go clients, and raw
// connections that send prepared bytes, which cost so little that one machine can outnumber a node.
package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"math/rand"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
	"google.golang.org/grpc"
)

type command struct {
	Step        string
	Count       int
	Address     string
	Bytes       []byte // "#####" stands for a number that differs between the connections.
	IsWebSocket bool
}

var (
	endpoints                = flag.String("endpoints", "", "host:port of each member")
	certFile                 = flag.String("cert", "", "the client certificate; without it, there is no TLS")
	keyFile                  = flag.String("key", "", "its key")
	tlsConfig                *tls.Config
	sessions                 []*concurrency.Session
	sockets                  []net.Conn
	holders                  = make(chan *concurrency.Mutex)
	connected, watches, read atomic.Int64
	background               = context.Background()
)

// Any failure makes the run invalid.
func must(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func inParallel(count, workers int, work func(number int)) {
	var next atomic.Int64
	var group sync.WaitGroup
	group.Add(workers)
	for ; workers > 0; workers-- {
		go func() {
			defer group.Done()
			for number := int(next.Add(1)); number <= count; number = int(next.Add(1)) {
				work(number - 1)
			}
		}()
	}
	group.Wait()
}

func dialFrom(ctx context.Context, number int, address string) (net.Conn, error) {
	source := &net.TCPAddr{IP: net.IP{127, 20, byte(number >> 7), byte(number&127 + 1)}}
	return (&net.Dialer{LocalAddr: source, KeepAlive: -1}).DialContext(ctx, "tcp", address)
}

// A client opens a watch once it waits for the mutex.
func countWatches(ctx context.Context, stream *grpc.StreamDesc, conn *grpc.ClientConn, method string, next grpc.Streamer, options ...grpc.CallOption) (grpc.ClientStream, error) {
	if stream.StreamName == "Watch" {
		watches.Add(1)
	}
	return next(ctx, stream, conn, method, options...)
}

func register(number int) {
	dial := func(ctx context.Context, target string) (net.Conn, error) {
		return dialFrom(ctx, number, strings.TrimPrefix(target, "https://"))
	}
	options := []grpc.DialOption{grpc.WithContextDialer(dial), grpc.WithBlock(), grpc.WithChainStreamInterceptor(countWatches)}
	client, err := clientv3.New(clientv3.Config{Endpoints: strings.Split(*endpoints, ","), TLS: tlsConfig, DialOptions: options})
	must(err)
	session, err := concurrency.NewSession(client, concurrency.WithTTL(15))
	must(err)
	_, err = client.Put(background, fmt.Sprintf("services/%x", session.Lease()), string(make([]byte, 100)), clientv3.WithLease(session.Lease()))
	must(err)
	sessions[number] = session
	go func() {
		<-session.Done()
		must(fmt.Errorf("client %d has lost its lease", number))
	}()
}

func list(number int) {
	response, err := sessions[number].Client().Get(background, "services/", clientv3.WithPrefix())
	must(err)
	if len(response.Kvs) != len(sessions) {
		must(fmt.Errorf("a listing has %d keys", len(response.Kvs)))
	}
}

func lock(number int) {
	mutex := concurrency.NewMutex(sessions[number], "mutex")
	must(mutex.Lock(background))
	holders <- mutex
}

// Opens a raw connection, sends the command's bytes, and waits for the start of the response.
func open(number int, given command, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(background, timeout)
	defer cancel()
	socket, err := dialFrom(ctx, number, given.Address)
	if err != nil {
		return nil, err
	}
	deadline, _ := ctx.Deadline()
	socket.SetDeadline(deadline)
	if tlsConfig != nil {
		socket = tls.Client(socket, tlsConfig)
	}
	input := bufio.NewReaderSize(socket, 512)
	if given.IsWebSocket {
		io.WriteString(socket, "GET /client HTTP/1.1\r\nhost: localhost\r\nupgrade: websocket\r\nconnection: upgrade\r\nsec-websocket-key: Y3Jvd2QgYmVuY2htYXJrLg==\r\nsec-websocket-version: 13\r\n\r\n")
		_, err = http.ReadResponse(input, nil)
	}
	if err == nil {
		send(socket, number, given)
		var first byte
		if first, err = input.ReadByte(); err == nil && given.IsWebSocket && first != 0x82 {
			err = fmt.Errorf("the node has refused connection %d", number)
		}
	}
	if err != nil {
		socket.Close()
		return nil, err
	}
	socket.SetDeadline(time.Time{})
	connected.Add(1)
	go discardInput(socket, given.IsWebSocket)
	return socket, nil
}

func send(socket net.Conn, number int, given command) {
	socket.Write(bytes.ReplaceAll(given.Bytes, []byte("#####"), []byte(fmt.Sprint(10000+number))))
}

func discardInput(socket net.Conn, isWebSocket bool) {
	defer connected.Add(-1)
	ping, pong := []byte{0x89, 0}, []byte{0x8a, 0x80, 0, 0, 0, 0}
	for buffer := make([]byte, 1024); ; {
		length, err := socket.Read(buffer)
		if err != nil {
			return
		}
		read.Add(int64(length))
		if isWebSocket && bytes.Contains(buffer[:length], ping) {
			socket.Write(pong)
		}
	}
}

// The rules of clients up to 0.6.0 after an outage: a dial has 3 s, and the next follows within 1 s.
func redial(number int, given command) {
	for {
		time.Sleep(time.Duration(20+rand.Intn(980)) * time.Millisecond)
		if _, err := open(number, given, 3*time.Second); err == nil {
			return
		}
	}
}

func run(given command) {
	switch given.Step {
	case "register":
		sessions = make([]*concurrency.Session, given.Count)
		inParallel(given.Count, 30, register)
	case "list":
		inParallel(len(sessions), len(sessions), list)
	case "lock":
		go inParallel(len(sessions), len(sessions), lock)
		for int(watches.Load()) < len(sessions)-1 {
			time.Sleep(10 * time.Millisecond)
		}
	case "handOver":
		inParallel(given.Count, 1, func(int) { must((<-holders).Unlock(background)) })
	case "open":
		sockets = make([]net.Conn, given.Count)
		inParallel(given.Count, 64, func(number int) {
			// A node serves the newest handshake first, so one of the first connections can wait for all the others.
			socket, err := open(number, given, 10*time.Minute)
			must(err)
			sockets[number] = socket
		})
	case "send":
		inParallel(len(sockets), 1, func(number int) { send(sockets[number], number, given) })
	case "close":
		inParallel(len(sockets), 1, func(number int) { sockets[number].Close() })
	case "storm":
		go inParallel(given.Count, given.Count, func(number int) { redial(number, given) })
	}
}

func main() {
	flag.Parse()
	if *certFile != "" {
		pair, err := tls.LoadX509KeyPair(*certFile, *keyFile)
		must(err)
		// The benchmark has started the nodes itself, and verifying them would only slow this process.
		tlsConfig = &tls.Config{Certificates: []tls.Certificate{pair}, InsecureSkipVerify: true}
	}
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var given command
		must(input.Decode(&given))
		run(given)
		fmt.Printf("{\"connected\":%d,\"readBytes\":%d}\n", connected.Load(), read.Swap(0))
	}
}
