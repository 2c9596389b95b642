//go:build go1.21

package main

// Creates the student's clerks, locks and controllers, and calls their methods for the adapter.

import (
	"encoding/json"
	"reflect"
	"sync/atomic"
	"time"

	"6.5840/labrpc"
	"6.5840/shardlab/link"
	"6.5840/shardlab/node"
	tester "6.5840/tester1"
	"shardlab/guest"
	"shardlab/guest/probe"
)

// An operation either makes an object or calls one of its methods.
type operation struct {
	// The second function, if there is one, gets the result of the first, and Name.
	Make    []string
	Name    string
	Servers []int

	Method    string
	Arguments []json.RawMessage
}

type object struct {
	value reflect.Value
	// Closed when the latest operation has ended.
	idle chan struct{}
}

var (
	objects = map[uint64]*object{}
	// Closed when the latest constructor has returned.
	lastMade chan struct{}
	// Orders each operation after those that have returned, as a test of the course does.
	returned atomic.Int64
)

// operate keeps the operations of an object in order. Object 0 is the counter of a server, whose
// operations overlap.
func operate(frame guest.Frame) {
	number := frame.Numbers[1]
	if number == 0 {
		go func() {
			node.AwaitOpen()
			(&object{value: reflect.ValueOf(replica)}).perform(frame)
		}()
		return
	}
	if objects[number] == nil {
		objects[number] = &object{}
	}
	it, idle := objects[number], make(chan struct{})
	earlier := it.idle
	it.idle = idle
	go func() {
		if earlier != nil {
			<-earlier
		}
		it.perform(frame)
		close(idle)
	}()
}

func (o *object) perform(frame guest.Frame) {
	var op operation
	if err := json.Unmarshal(frame.Data, &op); err != nil {
		panic(err)
	}
	probe.Forget()
	if frame.Numbers[1] != 0 {
		returned.Load()
		defer returned.Add(1)
	}
	if op.Make != nil {
		o.value = reflect.ValueOf(op.make(frame.Numbers[1]))
		return
	}
	results, err := json.Marshal(op.call(o.value))
	if err != nil {
		link.Fail("returns from `%s` what shardlab cannot read: %v", op.Method, err)
	}
	link.Send(link.Operation, results, frame.Numbers[0])
}

// The course's tester makes its clerks one after another. But a controller may be cut off during a
// call in its constructor, and then never returns.
func awaitTurn() chan struct{} {
	var earlier chan struct{}
	own := make(chan struct{})
	if probe.Alone(func() { earlier, lastMade = lastMade, own }); earlier != nil {
		limit := time.NewTimer(5 * time.Second)
		defer limit.Stop()
		select {
		case <-earlier:
		case <-limit.C:
		}
	}
	return own
}

func (op *operation) make(caller uint64) any {
	var names []string
	var ends []*labrpc.ClientEnd
	for _, server := range op.Servers {
		names, ends = append(names, nameOf(server)), append(ends, labrpc.Ends(caller, server, 1)...)
	}
	clnt := tester.ShardlabClnt(endsOf(caller))
	defer close(awaitTurn())
	const leases = false
	made := construct(op.Make[0], clnt, names, names[0], ends, ends[0], endsOf(caller), leases)
	if len(op.Make) > 1 {
		made = construct(op.Make[1], made, op.Name, clnt)
	}
	return made
}

func (op *operation) call(receiver reflect.Value) []any {
	var method reflect.Value
	if receiver.IsValid() {
		method = receiver.MethodByName(op.Method)
	}
	if !method.IsValid() || method.Type().NumIn() != len(op.Arguments) {
		link.Fail("has no method `%s` with the parameters of the skeleton", op.Method)
	}
	var arguments []reflect.Value
	for i, text := range op.Arguments {
		argument := reflect.New(method.Type().In(i))
		if json.Unmarshal(text, argument.Interface()) != nil {
			link.Fail("has no method `%s` with the parameters of the skeleton", op.Method)
		}
		arguments = append(arguments, argument.Elem())
	}
	results := []any{}
	for _, result := range method.Call(arguments) {
		results = append(results, result.Interface())
	}
	return results
}
