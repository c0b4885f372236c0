// Load for a large store, through etcd's Go client. Keys arrive in random order, as UUIDs do, and values compress to about half.
// It prints one line of JSON. It stops early when its standard input closes. The operation "steady" writes at a fixed -rate.
package main

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"math/rand"
	"os"
	"sort"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
)

func key(i int64) string { return fmt.Sprintf("orders/%016x", uint64(i+1)*0x9e3779b97f4a7c15) }

func value(size int) string {
	random := make([]byte, size/4)
	rand.Read(random)
	return (hex.EncodeToString(random) + strings.Repeat(`"state":"paid",`, size/15))[:size]
}

func main() {
	endpoints := flag.String("endpoints", "", "comma-separated")
	op := flag.String("op", "put", "fill | put | get | page | count | list | delete | steady | none")
	keys := flag.Int64("keys", 1000000, "size of the key space")
	size := flag.Int("size", 1024, "bytes per value")
	clients := flag.Int("clients", 64, "concurrent callers")
	seconds := flag.Float64("seconds", 10, "duration of put, get and page; the limit of the others")
	rate := flag.Int("rate", 200, "puts per second of steady")
	prefix := flag.String("prefix", "orders/", "range of count, list and delete")
	timeout := flag.Duration("timeout", time.Minute, "limit of one request")
	flag.Parse()
	if *op == "none" {
		return
	}
	rand.Seed(time.Now().UnixNano())
	client, err := clientv3.New(clientv3.Config{Endpoints: strings.Split(*endpoints, ",")})
	if err != nil {
		panic(err)
	}
	var lock sync.Mutex
	var wait sync.WaitGroup
	var next, items, isStopped int64
	latencies, failures := []float64{}, map[string]int{}
	start := time.Now()
	isRunning := func() bool { return time.Since(start).Seconds() < *seconds && atomic.LoadInt64(&isStopped) == 0 }
	timed := func(call func(context.Context) error) bool {
		ctx, cancel := context.WithTimeout(context.Background(), *timeout)
		defer cancel()
		from := time.Now()
		err := call(ctx)
		lock.Lock()
		defer lock.Unlock()
		if err != nil {
			failures[fmt.Sprintf("%.120s", err)]++
		} else {
			latencies = append(latencies, time.Since(from).Seconds()*1000)
		}
		return err == nil
	}
	parallel := func(count int, work func()) {
		wait.Add(count)
		for i := 0; i < count; i++ {
			go func() { defer wait.Done(); work() }()
		}
	}
	do := func(request clientv3.Op) (response clientv3.OpResponse, ok bool) {
		ok = timed(func(ctx context.Context) (err error) { response, err = client.Do(ctx, request); return })
		return
	}
	anyKey := func() string { return key(rand.Int63n(*keys)) }
	end := clientv3.WithRange(clientv3.GetPrefixRangeEnd(*prefix))
	requests := map[string]func() clientv3.Op{
		"put": func() clientv3.Op { return clientv3.OpPut(anyKey(), value(*size)) },
		"get": func() clientv3.Op { return clientv3.OpGet(anyKey()) },
		"page": func() clientv3.Op {
			return clientv3.OpGet(anyKey()[:10], clientv3.WithPrefix(), clientv3.WithLimit(20))
		},
	}
	go func() { io.Copy(io.Discard, os.Stdin); atomic.StoreInt64(&isStopped, 1) }()
	switch *op {
	case "fill":
		parallel(8, func() {
			for to := atomic.AddInt64(&next, 100); to <= *keys && isRunning(); to = atomic.AddInt64(&next, 100) {
				puts := []clientv3.Op{}
				for i := to - 100; i < to; i++ {
					puts = append(puts, clientv3.OpPut(key(i), value(*size)))
				}
				for isRunning() {
					if _, ok := do(clientv3.OpTxn(nil, puts, nil)); ok {
						atomic.AddInt64(&items, 100)
						break
					}
				}
			}
		})
	case "count":
		if response, ok := do(clientv3.OpGet(*prefix, end, clientv3.WithCountOnly())); ok {
			items = response.Get().Count
		}
	case "delete":
		if response, ok := do(clientv3.OpDelete(*prefix, end)); ok {
			items = response.Del().Deleted
		}
	case "list":
		for from := *prefix; isRunning(); {
			response, ok := do(clientv3.OpGet(from, end, clientv3.WithLimit(1000)))
			if !ok {
				break
			}
			page := response.Get()
			items += int64(len(page.Kvs))
			if !page.More {
				break
			}
			from = string(page.Kvs[len(page.Kvs)-1].Key) + "\x00"
		}
	case "steady":
		for sent := 0; isRunning(); time.Sleep(2 * time.Millisecond) {
			for ; float64(sent) < time.Since(start).Seconds()*float64(*rate); sent++ {
				parallel(1, func() { do(requests["put"]()) })
			}
		}
	default:
		parallel(*clients, func() {
			for isRunning() {
				do(requests[*op]())
			}
		})
	}
	wait.Wait()
	took := time.Since(start).Seconds()
	sort.Float64s(latencies)
	result := map[string]interface{}{"seconds": took, "perSecond": float64(len(latencies)) / took}
	if count := len(latencies); count > 0 {
		result["p99Ms"], result["maxMs"] = latencies[count*99/100], latencies[count-1]
	}
	if items > 0 {
		result["keys"] = items
	}
	if len(failures) > 0 {
		result["failures"] = failures
	}
	json.NewEncoder(os.Stdout).Encode(result)
}
