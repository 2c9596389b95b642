// Package shardkv solves the sharded store of 2018 to 2024, with both challenges, to test the
// adapter. The old owner of a shard pushes it to the new one, and then deletes it.
package shardkv

import (
	"time"

	"6.5840/kvraft"
	"6.5840/labgob"
	"6.5840/labrpc"
	"6.5840/replica"
	"6.5840/shardctrler"
	tester "6.5840/tester1"
)

const (
	settled = iota
	arriving
	leaving
)

// Transfer installs a shard at its new owner. Without a table, it deletes the shard at the old one.
type Transfer struct {
	Num, Shard int
	Table      []byte
}

type Shard struct {
	Phase int
	Table kvraft.Table
	// The table as it was when the shard began to leave.
	Parcel []byte
}

type State struct {
	Gid    int
	Config shardctrler.Config
	Shards []Shard
}

func (s *State) serves(shard int) bool {
	if replica.Bug == "stops-during-changes" && !s.isSettled() {
		return false
	}
	return s.Config.Shards[shard] == s.Gid && s.Shards[shard].Phase == settled
}

func (s *State) isSettled() bool {
	for _, shard := range s.Shards {
		if shard.Phase != settled {
			return false
		}
	}
	return true
}

func (s *State) Execute(command any) any {
	switch command := command.(type) {
	case kvraft.Args:
		if shard := key2shard(command.Key); s.serves(shard) || replica.Bug == "owner-checked-in-handler" {
			return s.Shards[shard].Table.Execute(command)
		}
	case shardctrler.Config:
		if command.Num == s.Config.Num+1 && s.isSettled() {
			s.adopt(command)
		}
	case Transfer:
		return kvraft.Reply{IsDone: s.transfer(&command)}
	}
	return kvraft.Reply{}
}

func (s *State) adopt(next shardctrler.Config) {
	for shard, owner := range s.Config.Shards {
		if owner == s.Gid && next.Shards[shard] != s.Gid {
			s.Shards[shard].Phase, s.Shards[shard].Parcel = leaving, s.Shards[shard].Table.Snapshot()
		} else if owner != s.Gid && owner != 0 && next.Shards[shard] == s.Gid {
			s.Shards[shard].Phase = arriving
		}
	}
	if s.Config = next; replica.Bug == "state-shares-command" {
		delete(s.Config.Groups, s.Gid)
	}
}

func (s *State) transfer(it *Transfer) (isDone bool) {
	shard := &s.Shards[it.Shard]
	isAwaited := shard.Phase == arriving || replica.Bug == "transfer-repeated"
	if it.Num == s.Config.Num && isAwaited && it.Table != nil {
		*shard = Shard{Table: kvraft.NewTable()}
		if replica.Decode(it.Table, &shard.Table); replica.Bug == "writes-stay-behind" {
			clear(shard.Table.Writes)
		}
	} else if it.Num == s.Config.Num && shard.Phase == leaving && it.Table == nil {
		if shard.Phase, shard.Parcel = settled, nil; replica.Bug != "keeps-old-shards" {
			shard.Table = kvraft.NewTable()
		}
	}
	return it.Num <= s.Config.Num
}

func (s *State) Snapshot() []byte { return replica.Encode(s) }

func (s *State) Restore(snapshot []byte) {
	*s = State{}
	replica.Decode(snapshot, s)
}

type ShardKV struct {
	state   State
	replica *replica.Replica
	makeEnd func(string) *labrpc.ClientEnd
}

func StartServer(
	servers []*labrpc.ClientEnd, me int, persister *tester.Persister, maxraftstate, gid int,
	controllers []*labrpc.ClientEnd, makeEnd func(string) *labrpc.ClientEnd,
) *ShardKV {
	for _, value := range []any{kvraft.Args{}, shardctrler.Config{}, Transfer{}} {
		labgob.Register(value)
	}
	kv := &ShardKV{state: State{Gid: gid, Shards: make([]Shard, shardctrler.NShards)}, makeEnd: makeEnd}
	for i := range kv.state.Shards {
		kv.state.Shards[i].Table = kvraft.NewTable()
	}
	kv.replica = replica.Start(servers, me, persister, maxraftstate, &kv.state)
	go kv.follow(shardctrler.MakeClerk(controllers))
	return kv
}

// follow is the work of a leader: it ends the moves of one configuration, and then gets the next.
func (kv *ShardKV) follow(controller *shardctrler.Clerk) {
	for lastTerm := 0; ; time.Sleep(100 * time.Millisecond) {
		term, leads := kv.replica.Raft.GetState()
		// Only a command of this term commits the earlier ones.
		if !leads || term != lastTerm && kv.replica.Submit(Transfer{Num: -1}) == nil {
			continue
		}
		lastTerm = term
		kv.replica.Lock()
		config, mayChange := kv.state.Config, kv.state.isSettled()
		done, pushes := make(chan struct{}), 0
		for i, shard := range kv.state.Shards {
			if shard.Phase == leaving {
				pushes++
				go kv.push(Transfer{config.Num, i, shard.Parcel}, config.Groups[config.Shards[i]], done)
			}
		}
		kv.replica.Unlock()
		for ; pushes > 0; pushes-- {
			<-done
		}
		if !mayChange {
			continue
		}
		if next := controller.Query(config.Num + 1); next.Num > config.Num {
			kv.replica.Submit(next)
		}
	}
}

func (kv *ShardKV) push(it Transfer, servers []string, done chan struct{}) {
	for _, server := range servers {
		var reply kvraft.Reply
		if kv.makeEnd(server).Call("ShardKV.Install", &it, &reply) && reply.IsDone {
			kv.replica.Submit(Transfer{Num: it.Num, Shard: it.Shard})
			break
		}
	}
	done <- struct{}{}
}

func (kv *ShardKV) Install(args *Transfer, reply *kvraft.Reply) {
	*reply, _ = kv.replica.Submit(*args).(kvraft.Reply)
}

func (kv *ShardKV) Execute(args *kvraft.Args, reply *kvraft.Reply) {
	kv.replica.Lock()
	serves := kv.state.serves(key2shard(args.Key))
	kv.replica.Unlock()
	if serves {
		*reply, _ = kv.replica.Submit(*args).(kvraft.Reply)
	}
}
