package shardgrp

import (
	"time"

	"6.5840/kvsrv1/rpc"
	tester "6.5840/tester1"
)

// Clerk remembers the leader of each group, by the name of its first server.
type Clerk struct {
	clnt    *tester.Clnt
	leaders map[string]int
}

func MakeClerk(clnt *tester.Clnt) *Clerk { return &Clerk{clnt, map[string]int{}} }

// Call tries each server once, because a group may have left for good. The result is then
// ErrWrongLeader. isRetry tells whether an attempt has had no result.
func (ck *Clerk) Call(servers []string, method string, args any) (_ rpc.Reply, isRetry bool) {
	for range servers {
		var reply rpc.Reply
		leader := ck.leaders[servers[0]]
		if ck.clnt.Call(servers[leader], "KVServer."+method, args, &reply) && reply.Err != rpc.ErrWrongLeader {
			return reply, isRetry
		}
		ck.leaders[servers[0]], isRetry = (leader+1)%len(servers), true
	}
	time.Sleep(100 * time.Millisecond)
	return rpc.Reply{Err: rpc.ErrWrongLeader}, true
}
