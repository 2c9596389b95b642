//go:build go1.21

// Package labrpc replaces that of the course. Its calls cross the simulated network.
package labrpc

import (
	"bytes"
	"reflect"
	"strings"
	"sync"

	"6.5840/labgob"
	"6.5840/shardlab/codec"
	"6.5840/shardlab/link"
	"shardlab/guest"
	"shardlab/guest/probe"
)

// ClientEnd leads to one server.
type ClientEnd struct{ server int }

var (
	// Guards the variables below.
	shared   sync.Mutex
	encoded  bytes.Buffer
	lastCall uint64
	calls    = map[uint64]chan guest.Frame{}
	handlers = map[string]reflect.Value{}
)

// Call returns false if the request or the reply is lost.
func (end *ClientEnd) Call(method string, args any, reply any) bool {
	link.Touch()
	link.Yield("before it calls", method)
	result := reflect.ValueOf(reply)
	if result.Kind() != reflect.Pointer || result.IsNil() {
		link.Fail("calls `%s` with a reply that is nil or no pointer; pass `&reply`", method)
	}
	site := probe.Caller()
	probe.Encoding(reflect.ValueOf(args), site)
	place := link.Locate(site)
	shared.Lock()
	lastCall++
	done := make(chan guest.Frame, 1)
	calls[lastCall] = done
	guest.Send(link.Request, encode(method+"\n", args), lastCall, uint64(end.server), place)
	shared.Unlock()
	answer := <-done
	probe.HasWaited()
	if answer.Numbers[1] == 0 {
		return false
	}
	link.Yield("before it gets the reply of", method)
	if !result.Elem().IsZero() {
		link.Note("the reply of %s is reused, and keeps old values in place of 0", method)
	}
	decode(answer.Data, reply)
	probe.Decoding(result, site)
	link.Touch()
	return true
}

// Ends is for the adapter, as are the functions below.
func Ends(servers int) []*ClientEnd {
	ends := make([]*ClientEnd, servers)
	for i := range ends {
		ends[i] = &ClientEnd{i}
	}
	return ends
}

// Complete lets a call return.
func Complete(answer guest.Frame) {
	shared.Lock()
	defer shared.Unlock()
	calls[answer.Numbers[0]] <- answer
	delete(calls, answer.Numbers[0])
}

// Dispatch calls the method of the receiver that the request names, and sends the reply.
func Dispatch(receiver any, request guest.Frame) {
	name, body, _ := bytes.Cut(request.Data, []byte("\n"))
	link.Yield("before it handles", string(name))
	method := handler(reflect.ValueOf(receiver), string(name))
	args, reply := reflect.New(method.Type().In(0)), reflect.New(method.Type().In(1).Elem())
	decode(body, args.Interface())
	probe.FollowReply(reply.UnsafePointer(), reply.Type().Elem().Size())
	method.Call([]reflect.Value{args.Elem(), reply})
	link.Touch()
	place := link.Locate(probe.ReplySite())
	shared.Lock()
	defer shared.Unlock()
	guest.Send(link.Reply, encode("", reply.Interface()), request.Numbers[0], place)
}

func handler(receiver reflect.Value, name string) reflect.Value {
	shared.Lock()
	defer shared.Unlock()
	if known, ok := handlers[name]; ok {
		return known
	}
	service := reflect.Indirect(receiver).Type().Name()
	short, isOurs := strings.CutPrefix(name, service+".")
	method := receiver.MethodByName(short)
	if !isOurs || !method.IsValid() {
		link.Fail("gets a call of `%s`, which is not `%s.` and an exported method", name, service)
	}
	if it := method.Type(); it.NumIn() != 2 || it.In(1).Kind() != reflect.Pointer || it.NumOut() > 0 {
		link.Fail("cannot serve `%s`: a handler takes `args` and `*reply`, and returns nothing", name)
	}
	handlers[name] = method
	return method
}

// As in the course, each message is a stream of its own. The result lasts until the next call.
func encode(head string, value any) []byte {
	encoded.Reset()
	encoded.WriteString(head)
	if err := labgob.NewMessageEncoder(&encoded).Encode(value); err != nil {
		link.Fail("cannot send a %T: %v", value, err)
	}
	return encoded.Bytes()
}

func decode(stream []byte, into any) {
	if err := codec.Decode(stream, into); err != nil {
		link.Fail("cannot receive a %T: %v", into, err)
	}
}
