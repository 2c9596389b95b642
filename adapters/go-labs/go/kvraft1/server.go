// Package kvraft solves parts 4B and 4C, to test the adapter.
package kvraft

import (
	"bytes"
	"os"
	"sync"

	"6.5840/kvraft1/rsm"
	kvsrv "6.5840/kvsrv1"
	"6.5840/kvsrv1/rpc"
	"6.5840/labgob"
	"6.5840/labrpc"
	tester "6.5840/tester1"
)

var bug = os.Getenv("SHARDLAB_BUG")

type KVServer struct {
	mu    sync.Mutex
	rsm   *rsm.RSM
	table kvsrv.Table
}

func StartKVServer(servers []*labrpc.ClientEnd, _ tester.Tgid, me int, persister *tester.Persister, maxraftstate int) []any {
	labgob.Register(rsm.Op{})
	labgob.Register(rpc.GetArgs{})
	labgob.Register(rpc.PutArgs{})
	kv := &KVServer{table: kvsrv.Table{}}
	kv.rsm = rsm.MakeRSM(servers, me, persister, maxraftstate, kv)
	return []any{kv, kv.rsm.Raft()}
}

func (kv *KVServer) DoOp(req any) any {
	kv.mu.Lock()
	defer kv.mu.Unlock()
	if put, isPut := req.(rpc.PutArgs); isPut {
		return kv.table.Put(&put)
	}
	return kv.table.Get(req.(rpc.GetArgs).Key)
}

func (kv *KVServer) Snapshot() []byte {
	kv.mu.Lock()
	defer kv.mu.Unlock()
	var buffer bytes.Buffer
	if err := labgob.NewEncoder(&buffer).Encode(kv.table); err != nil {
		panic(err)
	}
	return buffer.Bytes()
}

func (kv *KVServer) Restore(snapshot []byte) {
	kv.mu.Lock()
	defer kv.mu.Unlock()
	kv.table = kvsrv.Table{}
	if err := labgob.NewDecoder(bytes.NewReader(snapshot)).Decode(&kv.table); err != nil {
		panic(err)
	}
}

func (kv *KVServer) submit(req any) rpc.Reply {
	if err, result := kv.rsm.Submit(req); err == rpc.OK {
		return result.(rpc.Reply)
	}
	return rpc.Reply{Err: rpc.ErrWrongLeader}
}

func (kv *KVServer) Get(args *rpc.GetArgs, reply *rpc.Reply) {
	if _, leads := kv.rsm.Raft().GetState(); leads && bug == "get-from-own-state" {
		*reply = kv.DoOp(*args).(rpc.Reply)
	} else {
		*reply = kv.submit(*args)
	}
}

func (kv *KVServer) Put(args *rpc.PutArgs, reply *rpc.Reply) { *reply = kv.submit(*args) }
