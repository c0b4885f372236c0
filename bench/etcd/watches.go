// Watch workloads through etcd's Go client, for bench/etcd-watches.ts. Each line of stdin is one step as JSON, and
// each step prints one JSON line. A watch that misses, repeats or reorders an event ends the program.
//
//	echo '{"kind":"create","streams":50,"watches":5000}' | watches -endpoints 127.0.0.1:12379
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
	pb "go.etcd.io/etcd/etcdserver/etcdserverpb"
	"go.uber.org/zap"
)

type step struct {
	Kind                            string
	Streams, Watches, Writers, Puts int
	// create: a stream sends all its requests without waiting for responses.
	Pipelined bool
	// fanOut: the watches start at the first put, not at their creation.
	FromHistory bool
	// put: a watch replays the history meanwhile.
	Replay  bool
	Seconds float64
}

type result struct {
	Operations int64   `json:"operations"`
	Replayed   int64   `json:"replayed"`
	Seconds    float64 `json:"seconds"`
}

const keysPerTxn = 100

var (
	endpoints []string
	// One connection each. Consecutive clients use different nodes.
	clients []*clientv3.Client
	value   = strings.Repeat("x", 256)
	// The watches of `create` steps last until a `cancel` step.
	created, cancelCreated = context.WithCancel(context.Background())
	historyStart           int64
	historyEvents          int64
	// In etcd 3.5.30, a concurrent write can make the revision of a `created` response differ from the watch's start.
	hasInexactStart = flag.Bool("inexact-start", false, "a watch without a revision may start at any event")
)

func main() {
	addresses := flag.String("endpoints", "", "comma-separated")
	flag.Parse()
	endpoints = strings.Split(*addresses, ",")
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var s step
		check(input.Decode(&s))
		var r result
		start := time.Now()
		switch s.Kind {
		case "connect":
			connect(s.Streams)
		case "create":
			r.Operations = create(s)
		case "cancel":
			cancelCreated()
			created, cancelCreated = context.WithCancel(context.Background())
		case "fanOut":
			r.Operations = fanOut(s)
		case "fill":
			fill(s.Puts)
		case "replay":
			r.Replayed = replay(context.Background())
		case "put":
			r = put(s)
		default:
			log.Fatalf("unknown step %q", s.Kind)
		}
		r.Seconds = time.Since(start).Seconds()
		check(json.NewEncoder(os.Stdout).Encode(r))
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func inParallel(count int, work func(i int)) {
	var wait sync.WaitGroup
	for i := 0; i < count; i++ {
		wait.Add(1)
		go func(i int) { defer wait.Done(); work(i) }(i)
	}
	wait.Wait()
}

func connect(count int) {
	logging := zap.NewProductionConfig()
	logging.Level.SetLevel(zap.ErrorLevel)
	for len(clients) < count {
		client, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoints[len(clients)%len(endpoints)]}, LogConfig: &logging})
		check(err)
		clients = append(clients, client)
		write(client, "connected")
	}
}

func write(client *clientv3.Client, key string) int64 {
	response, err := client.Put(context.Background(), key, value)
	check(err)
	return response.Header.Revision
}

// Each watch has its own key. The client waits for each `created` response before it sends the next request of a stream.
func create(s step) int64 {
	each := s.Watches / s.Streams
	inParallel(s.Streams, func(stream int) {
		if s.Pipelined {
			createPipelined(stream, each)
			return
		}
		for i := 0; i < each; i++ {
			response := <-clients[stream].Watch(created, fmt.Sprintf("idle/%d/%d", stream, i), clientv3.WithCreatedNotify())
			if !response.Created || response.Canceled {
				log.Fatalf("a watch was not created: %v", response.Err())
			}
		}
	})
	return int64(each * s.Streams)
}

func createPipelined(stream, count int) {
	call, err := pb.NewWatchClient(clients[stream].ActiveConnection()).Watch(created)
	check(err)
	go func() {
		for i := 0; i < count; i++ {
			request := &pb.WatchCreateRequest{Key: []byte(fmt.Sprintf("idle/%d/%d", stream, i))}
			check(call.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: request}}))
		}
	}()
	for i := 0; i < count; i++ {
		response, err := call.Recv()
		check(err)
		if !response.Created || response.Canceled {
			log.Fatalf("a watch was not created: %s", response.CancelReason)
		}
	}
}

// Watches of one prefix are created at even intervals during the first half of the puts. Returns the events received.
func fanOut(s step) int64 {
	first := write(clients[0], "before") + 1
	last := first + int64(s.Puts) - 1
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var puts, events int64
	var watching sync.WaitGroup
	interval := int64(s.Puts / 2 / s.Watches)
	inParallel(s.Writers, func(writer int) {
		for i := atomic.AddInt64(&puts, 1); i <= int64(s.Puts); i = atomic.AddInt64(&puts, 1) {
			write(clients[writer%s.Streams], fmt.Sprintf("fan/%d", i%1000))
			if i%interval != 0 || i/interval > int64(s.Watches) {
				continue
			}
			watching.Add(1)
			go func(client *clientv3.Client) {
				defer watching.Done()
				next := int64(0)
				if s.FromHistory {
					next = first
				}
				for response := range client.Watch(ctx, "fan/", clientv3.WithPrefix(), clientv3.WithRev(next), clientv3.WithCreatedNotify()) {
					check(response.Err())
					if next == 0 && (!*hasInexactStart || response.Created && response.Header.Revision >= last) {
						next = response.Header.Revision + 1
					} else if next == 0 && len(response.Events) > 0 {
						next = response.Events[0].Kv.ModRevision
					}
					for _, event := range response.Events {
						if event.Kv.ModRevision != next {
							log.Fatalf("a watch got revision %d, but %d was next", event.Kv.ModRevision, next)
						}
						next++
					}
					atomic.AddInt64(&events, int64(len(response.Events)))
					if next > last {
						return
					}
				}
				log.Fatal("a watch ended early")
			}(clients[int(i/interval)%s.Streams])
		}
	})
	watching.Wait()
	return events
}

func fill(events int) {
	historyStart, historyEvents = write(clients[0], "before")+1, int64(events/keysPerTxn*keysPerTxn)
	var txns int64
	inParallel(8, func(writer int) {
		for i := atomic.AddInt64(&txns, 1); i*keysPerTxn <= historyEvents; i = atomic.AddInt64(&txns, 1) {
			puts := make([]clientv3.Op, keysPerTxn)
			for at := range puts {
				puts[at] = clientv3.OpPut(fmt.Sprintf("history/%d/%d", i%10, at), value)
			}
			_, err := clients[writer].Txn(context.Background()).Then(puts...).Commit()
			check(err)
		}
	})
}

// Reads the events of `fill`, until the last one or the end of the context, and returns their number.
func replay(parent context.Context) (events int64) {
	ctx, cancel := context.WithCancel(parent)
	defer cancel()
	for response := range clients[0].Watch(ctx, "history/", clientv3.WithPrefix(), clientv3.WithRev(historyStart)) {
		for _, event := range response.Events {
			if next := historyStart + events/keysPerTxn; event.Kv.ModRevision != next {
				log.Fatalf("the replay got revision %d, but %d was next", event.Kv.ModRevision, next)
			}
			events++
		}
		if events == historyEvents {
			break
		}
	}
	if events < historyEvents && parent.Err() == nil {
		log.Fatal("the replay ended early")
	}
	return events
}

// A replay that finishes is started again, so that all puts run beside one.
func put(s step) (r result) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(s.Seconds*float64(time.Second)))
	defer cancel()
	inParallel(s.Writers+1, func(i int) {
		for i < s.Writers && ctx.Err() == nil {
			write(clients[i%s.Streams], fmt.Sprintf("put/%d", atomic.AddInt64(&r.Operations, 1)%1000))
		}
		for i == s.Writers && s.Replay && ctx.Err() == nil {
			r.Replayed += replay(ctx)
		}
	})
	return r
}
