// Package replica passes the commands of a service through Raft. Until 2024, each service of a
// student has a copy of such code.
package replica

import (
	"bytes"
	"math/rand"
	"os"
	"sync"
	"time"

	"6.5840/labgob"
	"6.5840/labrpc"
	raft "6.5840/raft1"
	"6.5840/raftapi"
	tester "6.5840/tester1"
)

// Bug is the planted mistake.
var Bug = os.Getenv("SHARDLAB_BUG")

type Op struct {
	Id      int64
	Command any
}

// Machine is the state of a service. Its methods run under the lock of the Replica.
type Machine interface {
	Execute(command any) any
	Snapshot() []byte
	Restore([]byte)
}

type outcome struct {
	id     int64
	result any
}

type Replica struct {
	sync.Mutex
	Raft    raftapi.Raft
	waiting map[int]chan outcome
}

func Start(servers []*labrpc.ClientEnd, me int, persister *tester.Persister, maxraftstate int, machine Machine) *Replica {
	labgob.Register(Op{})
	if persister.SnapshotSize() > 0 {
		machine.Restore(persister.ReadSnapshot())
	}
	applyCh := make(chan raftapi.ApplyMsg)
	r := &Replica{Raft: raft.Make(servers, me, persister, applyCh), waiting: map[int]chan outcome{}}
	go func() {
		for message := range applyCh {
			r.Lock()
			r.apply(machine, &message)
			if message.CommandValid && maxraftstate >= 0 && persister.RaftStateSize() >= maxraftstate {
				r.Raft.Snapshot(message.CommandIndex, machine.Snapshot())
			}
			r.Unlock()
		}
	}()
	return r
}

func (r *Replica) apply(machine Machine, message *raftapi.ApplyMsg) {
	if message.SnapshotValid {
		machine.Restore(message.Snapshot)
		return
	}
	op := message.Command.(Op)
	done := outcome{op.Id, machine.Execute(op.Command)}
	if call := r.waiting[message.CommandIndex]; call != nil {
		call <- done
		delete(r.waiting, message.CommandIndex)
	}
}

// Submit returns nil if the command may not have been executed.
func (r *Replica) Submit(command any) any {
	op, call := Op{rand.Int63(), command}, make(chan outcome, 1)
	r.Lock()
	index, _, leads := r.Raft.Start(op)
	if leads {
		r.waiting[index] = call
	}
	r.Unlock()
	if !leads {
		return nil
	}
	select {
	case done := <-call:
		if done.id == op.Id || Bug == "reply-by-index" {
			return done.result
		}
	case <-time.After(time.Second):
	}
	return nil
}

func Encode(value any) []byte {
	var buffer bytes.Buffer
	if err := labgob.NewEncoder(&buffer).Encode(value); err != nil {
		panic(err)
	}
	return buffer.Bytes()
}

func Decode(content []byte, into any) {
	if err := labgob.NewDecoder(bytes.NewReader(content)).Decode(into); err != nil {
		panic(err)
	}
}
