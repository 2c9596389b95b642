// Package kvraft solves the replicated store of 2018 to 2024, to test the adapter.
package kvraft

import (
	"6.5840/labgob"
	"6.5840/labrpc"
	"6.5840/replica"
	tester "6.5840/tester1"
)

type Args struct {
	Verb, Key, Value string
	Clerk, Seq       int64
}

type Reply struct {
	IsDone bool
	Value  string
}

// Table has the values, and the last write of each clerk.
type Table struct {
	Values map[string]string
	Writes map[int64]int64
}

func NewTable() Table { return Table{map[string]string{}, map[int64]int64{}} }

func (t *Table) Execute(command any) any {
	args := command.(Args)
	if args.Verb == "Get" {
		return Reply{true, t.Values[args.Key]}
	}
	if args.Seq > t.Writes[args.Clerk] || replica.Bug == "duplicates-checked-in-handler" {
		if args.Verb == "Append" {
			args.Value = t.Values[args.Key] + args.Value
		}
		t.Values[args.Key], t.Writes[args.Clerk] = args.Value, args.Seq
	}
	return Reply{IsDone: true}
}

func (t *Table) Snapshot() []byte { return replica.Encode(t) }

func (t *Table) Restore(snapshot []byte) {
	*t = NewTable()
	if replica.Decode(snapshot, t); replica.Bug == "writes-not-in-snapshot" {
		clear(t.Writes)
	}
}

type KVServer struct {
	table   Table
	replica *replica.Replica
}

func StartKVServer(servers []*labrpc.ClientEnd, me int, persister *tester.Persister, maxraftstate int) *KVServer {
	labgob.Register(Args{})
	kv := &KVServer{table: NewTable()}
	kv.replica = replica.Start(servers, me, persister, maxraftstate, &kv.table)
	return kv
}

func (kv *KVServer) Execute(args *Args, reply *Reply) {
	kv.replica.Lock()
	reply.IsDone = args.Verb != "Get" && args.Seq <= kv.table.Writes[args.Clerk]
	kv.replica.Unlock()
	if !reply.IsDone {
		*reply, _ = kv.replica.Submit(*args).(Reply)
	}
}
