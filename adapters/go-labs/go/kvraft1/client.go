package kvraft

import (
	"time"

	"6.5840/kvsrv1/rpc"
	kvtest "6.5840/kvtest1"
	tester "6.5840/tester1"
)

type Clerk struct {
	clnt    *tester.Clnt
	servers []string
	leader  int
}

func MakeClerk(clnt *tester.Clnt, servers []string) kvtest.IKVClerk {
	return &Clerk{clnt: clnt, servers: servers}
}

func (ck *Clerk) call(method string, args any) (_ rpc.Reply, isRetry bool) {
	for attempt := 1; ; attempt++ {
		var reply rpc.Reply
		isAnswered := ck.clnt.Call(ck.servers[ck.leader], method, args, &reply)
		if isAnswered && reply.Err != rpc.ErrWrongLeader {
			return reply, isRetry
		}
		isRetry = isRetry || !isAnswered || bug != "wrong-leader-is-certain"
		if ck.leader = (ck.leader + 1) % len(ck.servers); attempt%len(ck.servers) == 0 {
			time.Sleep(100 * time.Millisecond)
		}
	}
}

func (ck *Clerk) Get(key string) (string, rpc.Tversion, rpc.Err) {
	reply, _ := ck.call("KVServer.Get", &rpc.GetArgs{Key: key})
	return reply.Value, reply.Version, reply.Err
}

func (ck *Clerk) Put(key, value string, version rpc.Tversion) rpc.Err {
	if bug == "put-never-sent" {
		return rpc.ErrMaybe
	}
	reply, isRetry := ck.call("KVServer.Put", &rpc.PutArgs{Key: key, Value: value, Version: version})
	if reply.Err == rpc.ErrVersion && isRetry {
		return rpc.ErrMaybe
	}
	return reply.Err
}
