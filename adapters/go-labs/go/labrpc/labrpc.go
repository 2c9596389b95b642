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

// ClientEnd leads to one server. Servers count from 0, through all groups.
type ClientEnd struct {
	// The number of a clerk, or 0 for a server's own end.
	caller uint64
	server int
}

// Server and Service have no effect, as in the course unless its network has them.
type (
	Server  struct{}
	Service struct{}
)

func MakeServer() *Server { return &Server{} }

func MakeService(any) *Service { return &Service{} }

func (*Server) AddService(*Service) {}

var (
	// Guards the variables below.
	shared   sync.Mutex
	encoded  bytes.Buffer
	lastCall uint64
	calls    = map[uint64]chan guest.Frame{}
	handlers = map[string]reflect.Value{}
)

// exclusively gives no order to the student's goroutines, so it hides none of their races.
func exclusively(call func()) {
	probe.Unordered(func() {
		shared.Lock()
		defer shared.Unlock()
		call()
	})
}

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
	done := make(chan guest.Frame, 1)
	exclusively(func() {
		lastCall++
		calls[lastCall] = done
		guest.Send(link.Request, encode(method+"\n", args), lastCall, uint64(end.server), place, end.caller)
	})
	var answer guest.Frame
	probe.Unordered(func() { answer = <-done })
	probe.HasWaited()
	if answer.Numbers[1] == 0 {
		return false
	}
	// The course connects a server only after it has started. That orders its start before each reply.
	select {
	case <-link.Opened:
	default:
	}
	link.Yield("before it gets the reply of", method)
	isReused := !result.Elem().IsZero()
	if decode(answer.Data, reply); isReused {
		fresh := reflect.New(result.Type().Elem()).Interface()
		if decode(answer.Data, fresh); !reflect.DeepEqual(fresh, reply) {
			link.Note("the reply of %s is reused, and keeps old values in place of 0", method)
		}
	}
	probe.Decoding(result, site)
	link.Touch()
	return true
}

// Ends is for the adapter, as are the functions below.
func Ends(caller uint64, first, count int) []*ClientEnd {
	ends := make([]*ClientEnd, count)
	for i := range ends {
		ends[i] = &ClientEnd{caller, first + i}
	}
	return ends
}

// Complete lets a call return.
func Complete(answer guest.Frame) {
	exclusively(func() {
		calls[answer.Numbers[0]] <- answer
		delete(calls, answer.Numbers[0])
	})
}

// Dispatch calls the method that the request names, and sends the reply.
func Dispatch(receivers []any, request guest.Frame) {
	name, body, _ := bytes.Cut(request.Data, []byte("\n"))
	link.Yield("before it handles", string(name))
	var method reflect.Value
	exclusively(func() { method = handler(receivers, string(name)) })
	args, reply := reflect.New(method.Type().In(0)), reflect.New(method.Type().In(1).Elem())
	decode(body, args.Interface())
	probe.FollowReply(reply.UnsafePointer(), reply.Type().Elem().Size())
	method.Call([]reflect.Value{args.Elem(), reply})
	probe.Encoding(reply, probe.ReplySite())
	link.Touch()
	place := link.Locate(probe.ReplySite())
	exclusively(func() { guest.Send(link.Reply, encode("", reply.Interface()), request.Numbers[0], place) })
}

func handler(receivers []any, name string) reflect.Value {
	if known, ok := handlers[name]; ok {
		return known
	}
	var method reflect.Value
	var services []string
	for _, receiver := range receivers {
		value := reflect.ValueOf(receiver)
		service := reflect.Indirect(value).Type().Name() + "."
		if short, isOwn := strings.CutPrefix(name, service); isOwn {
			method = value.MethodByName(short)
		}
		services = append(services, service)
	}
	if !method.IsValid() {
		link.Fail("gets a call of `%s`, which is not `%s` and an exported method", name, strings.Join(services, "` or `"))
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
	probe.Unordered(func() {
		if err := codec.Decode(stream, into); err != nil {
			link.Fail("cannot receive a %T: %v", into, err)
		}
	})
}
