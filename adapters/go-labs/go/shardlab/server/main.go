//go:build go1.21

// Command server runs a student's Raft as one server, and plays the course's tester around it.
//
// The types of Make differ between the years, so the server reaches them by reflection.
package main

import (
	"fmt"
	"log"
	"math/rand"
	"reflect"
	"strconv"

	"6.5840/labrpc"
	raft "6.5840/raft1"
	"6.5840/shardlab/link"
	tester "6.5840/tester1"
	"shardlab/guest"
	"shardlab/guest/probe"
)

var (
	peer interface {
		Start(command any) (int, int, bool)
		GetState() (int, bool)
	}
	// Closed when Make has returned.
	made = make(chan struct{})
	// What the service answers to each message of applyCh.
	orders = make(chan guest.Frame, 2)
)

func main() {
	// Each event has its time already.
	log.SetFlags(log.Flags() &^ (log.LstdFlags | log.Lmicroseconds))
	guest.Serve(func(frame guest.Frame) {
		switch frame.Kind {
		case link.Boot:
			go boot(frame)
		case link.Request:
			go serve(frame)
		case link.Reply:
			labrpc.Complete(frame)
		case link.Start:
			go start(frame)
		case link.Snapshot, link.Next:
			orders <- frame
		}
	})
}

func boot(frame guest.Frame) {
	me, servers, split := int(frame.Numbers[0]), int(frame.Numbers[1]), int(frame.Numbers[2])
	link.Delays = rand.New(rand.NewSource(int64(frame.Numbers[3])))
	// Without a seed, the student's timeouts would share a generator with maps and the collector.
	rand.Seed(link.Delays.Int63())
	go findDeadlock()

	create, value := reflect.ValueOf(raft.Make), reflect.ValueOf
	applyCh := reflect.MakeChan(reflect.ChanOf(reflect.BothDir, create.Type().In(3).Elem()), 0)
	peers := labrpc.Ends(servers)
	persister := tester.ShardlabPersister(frame.Data[:split:split], frame.Data[split:], &disk{})
	followSenders(applyCh.Type().Elem())
	service.call("Make", func() {
		result := create.Call([]reflect.Value{value(peers), value(me), value(persister), applyCh})
		value(&peer).Elem().Set(value(result[0].Interface()))
	})
	probe.FollowFields(peer)
	close(made)
	go reportState()
	for {
		link.Yield("before it receives from", "applyCh")
		for _, message := range receive(applyCh) {
			// A server may hold its lock while the service works through a backlog.
			observer.ticks = 0
			apply(reflect.Indirect(message), frame.Numbers[4] == 1)
		}
	}
}

// Under WASI, goroutines run in the order in which they become ready. On a real machine, either of
// two waiting senders could have been the first. So receive sometimes swaps their messages.
func receive(applyCh reflect.Value) []reflect.Value {
	if link.Delays.Intn(4) == 0 {
		// A garbage collection can switch goroutines. Then one sender may have sent both messages.
		hasSwitched := false
		go func() { hasSwitched = true }()
		if first, ok := applyCh.TryRecv(); ok {
			switch second, ok := applyCh.TryRecv(); {
			case !ok:
				return []reflect.Value{first}
			case hasSwitched:
				return []reflect.Value{first, second}
			default:
				link.Note("takes %s before %s, because two goroutines send to applyCh at once%s",
					name(second), name(first), senders())
				return []reflect.Value{second, first}
			}
		}
	}
	message, isOpen := applyCh.Recv()
	if !isOpen {
		link.Fail("closes `applyCh` while it runs")
	}
	return []reflect.Value{message}
}

func name(message reflect.Value) string {
	it := subjectOf(message)
	if it.isSnapshot {
		return fmt.Sprint("the snapshot of #", it.index)
	}
	return fmt.Sprint("#", it.index)
}

func serve(request guest.Frame) {
	<-made
	labrpc.Dispatch(peer, request)
}

func start(frame guest.Frame) {
	<-made
	// The course's commands are numbers, unless they must be large.
	var command any = string(frame.Data)
	if number, err := strconv.Atoi(string(frame.Data)); err == nil {
		command = number
	}
	index, term, leads := peer.Start(command)
	guest.Send(link.Start, nil, frame.Numbers[0], uint64(index), uint64(term), link.Flag(leads))
}

// Like the course's tester, apply calls Snapshot before it takes the next message.
func apply(message reflect.Value, asksToInstall bool) {
	field, subject := message.FieldByName, subjectOf(message)
	place := link.Locate(takeSender(subject))
	if subject.isSnapshot {
		content := field("Snapshot").Bytes()
		if asksToInstall && !mayInstall(int(field("SnapshotTerm").Int()), int(subject.index), content) {
			return
		}
		guest.Send(link.Snapshot, content, uint64(subject.index), place)
	} else if field("CommandValid").Bool() {
		command := fmt.Append(nil, field("Command").Interface())
		guest.Send(link.Command, command, uint64(subject.index), place)
	} else {
		link.Note("ignores a message on applyCh without CommandValid or SnapshotValid")
		return
	}
	for order := <-orders; order.Kind == link.Snapshot; order = <-orders {
		compactor, ok := peer.(interface{ Snapshot(int, []byte) })
		if !ok {
			link.Fail("has no method `Snapshot(index int, snapshot []byte)`")
		}
		link.Yield("before it calls", "Snapshot")
		service.call("Snapshot", func() { compactor.Snapshot(int(order.Numbers[0]), order.Data) })
	}
}

func mayInstall(term, index int, content []byte) bool {
	may := true
	if it, ok := peer.(interface{ CondInstallSnapshot(int, int, []byte) bool }); ok {
		service.call("CondInstallSnapshot", func() { may = it.CondInstallSnapshot(term, index, content) })
	}
	return may
}
