//go:build go1.21

// Package node is what the programs of all labs share: they serve calls, save their state, and
// watch the student's code.
package node

import (
	"log"
	"math/rand"

	"6.5840/labrpc"
	"6.5840/shardlab/link"
	"shardlab/guest"
	"shardlab/guest/probe"
)

var receivers []any

// Serve handles the frames of the network, and passes the others on. It never returns.
func Serve(handle func(guest.Frame)) {
	// Each event has its time already.
	log.SetFlags(log.Flags() &^ (log.LstdFlags | log.Lmicroseconds))
	guest.OnInspect = probe.Inspect
	guest.Serve(func(frame guest.Frame) {
		switch frame.Kind {
		case link.Request:
			go dispatch(frame)
		case link.Reply:
			labrpc.Complete(frame)
		default:
			handle(frame)
		}
	})
}

func dispatch(request guest.Frame) {
	AwaitOpen()
	labrpc.Dispatch(receivers, request)
}

// Seed must precede all code of the student.
func Seed(seed uint64) {
	link.Delays = rand.New(rand.NewSource(int64(seed)))
	// Without a seed, the student's timeouts would share a generator with maps and the collector.
	rand.Seed(link.Delays.Int63())
}

// Open lets these objects handle calls, and follows their fields.
func Open(all ...any) {
	receivers = all
	for _, receiver := range all {
		probe.FollowFields(receiver)
	}
	close(link.Opened)
}

// AwaitOpen returns after Open.
func AwaitOpen() { <-link.Opened }
