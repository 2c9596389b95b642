//go:build go1.21

// Command service runs one server of lab 2, 4 or 5, or else all clerks of a run.
//
// The argument of a server names the function that starts it. The types of such functions differ
// between the years, so this command reaches them by reflection.
package main

import (
	"os"
	"reflect"
	"slices"
	"unsafe"

	"6.5840/labrpc"
	"6.5840/shardlab/link"
	"6.5840/shardlab/node"
	tester "6.5840/tester1"
	"shardlab/guest"
	"shardlab/guest/probe"
)

func main() {
	node.Serve(func(frame guest.Frame) {
		switch frame.Kind {
		case link.Boot:
			groupSize, firstGid = int(frame.Numbers[1]), int(frame.Numbers[4])
			node.Seed(frame.Numbers[3])
			if len(os.Args) > 1 {
				go node.FindDeadlock(frame.Numbers[5] == 1)
				go boot(os.Args[1], frame)
			}
		case link.Operation:
			operate(frame)
		}
	})
}

func boot(start string, frame guest.Frame) {
	number, split := int(frame.Numbers[0]), int(frame.Numbers[2])
	me, gid, limit := number%groupSize, gidOf(number), int(frame.Numbers[6])-1
	tester.MaxRaftState = limit
	state, snapshot := frame.Data[:split:split], frame.Data[split:]
	probe.HasNewSnapshot = len(snapshot) > 0
	persister := construct("ShardlabPersister", state, snapshot, &node.Disk{})
	if create, hasRaft := student["raft.Make"]; hasRaft {
		message := reflect.PointerTo(reflect.TypeOf(create).In(3).Elem())
		probe.FollowSends(reflect.Zero(message).Interface(), func(_ any, site probe.Site) { node.HasApplied(site) })
	}
	peers, controllers, makeEnd := labrpc.Ends(0, number-me, groupSize), labrpc.Ends(0, 0, groupSize), endsOf(0)
	makeClnt := func() *tester.Clnt { return tester.ShardlabClnt(makeEnd) }
	machine := newCounter()
	server := construct(start, peers, controllers, tester.Tgid(gid), me, limit, gid, persister,
		makeEnd, makeClnt, machine, &tester.TesterClnt{})
	machine.rsm = reflect.ValueOf(server)
	open(server)
}

// open serves what a function has started: a list of objects, or one object with a Raft inside.
func open(server any) {
	receivers := []any{server}
	if list := reflect.ValueOf(server); list.Kind() == reflect.Slice {
		receivers = nil
		for i := 0; i < list.Len(); i++ {
			receivers = append(receivers, list.Index(i).Interface())
		}
	}
	if len(receivers) == 0 || slices.Contains(receivers, nil) {
		link.Fail("gets no server from `%s`", os.Args[1])
	}
	var peer node.Raft
	for _, part := range append(partsOf(receivers[0], 2), receivers...) {
		if raft, isRaft := part.(node.Raft); isRaft {
			peer = raft
		} else if isRsm(part) && !slices.Contains(receivers, part) {
			probe.FollowFields(part)
		}
	}
	if peer != nil && !slices.Contains(receivers, any(peer)) {
		receivers = append(receivers, peer)
	}
	replica.parts, replica.raft = receivers, peer
	node.Open(receivers...)
	if peer != nil {
		node.ReportState(peer)
	}
}

func isRsm(part any) bool { return reflect.Indirect(reflect.ValueOf(part)).Type().Name() == "RSM" }

// partsOf returns the structs to which the fields of a struct point, also the private fields.
func partsOf(pointer any, depth int) (parts []any) {
	value := reflect.Indirect(reflect.ValueOf(pointer))
	for i := 0; depth > 0 && value.Kind() == reflect.Struct && value.CanAddr() && i < value.NumField(); i++ {
		field := reflect.NewAt(value.Field(i).Type(), unsafe.Pointer(value.Field(i).UnsafeAddr())).Elem()
		if field.Kind() == reflect.Interface {
			field = field.Elem()
		} else if field.Kind() == reflect.Struct {
			field = field.Addr()
		}
		if field.Kind() == reflect.Pointer && field.Elem().Kind() == reflect.Struct {
			parts = append(append(partsOf(field.Interface(), depth-1), field.Interface()), parts...)
		}
	}
	return parts
}

// construct calls a function of the student. Each parameter gets the first offer of its type that
// no other parameter has got.
func construct(name string, offers ...any) any {
	function := reflect.ValueOf(student[name])
	var arguments []reflect.Value
	for i := 0; i < function.Type().NumIn(); i++ {
		wanted := function.Type().In(i)
		at := slices.IndexFunc(offers, func(it any) bool { return it != nil && reflect.TypeOf(it).AssignableTo(wanted) })
		if at < 0 {
			link.Fail("has no value for parameter %d of `%s`, a `%v`", i+1, name, wanted)
		}
		arguments, offers[at] = append(arguments, reflect.ValueOf(offers[at])), nil
	}
	return function.Call(arguments)[0].Interface()
}
