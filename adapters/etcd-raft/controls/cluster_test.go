// Shows each finding without the laboratory. A test passes if the library has the bug.
package main

import (
	"fmt"
	"io"
	"log"
	"math"
	"strings"
	"testing"

	"go.etcd.io/etcd/raft"
	pb "go.etcd.io/etcd/raft/raftpb"
)

const timeoutTicks = 10

type server struct {
	*raft.RawNode
	config  raft.Config
	store   *raft.MemoryStorage
	members *pb.ConfState
	// The applied commands.
	state string
}

// A cluster has its servers by their ids, and the messages that are on their way.
type cluster struct {
	servers  map[uint64]*server
	messages []message
}

func newCluster(voters ...uint64) *cluster {
	c := &cluster{servers: map[uint64]*server{}}
	for _, id := range voters {
		s := &server{store: raft.NewMemoryStorage(), members: &pb.ConfState{Voters: voters}}
		first := &pb.SnapshotMetadata{Index: field[uint64](1), Term: field[uint64](1),
			ConfState: held(s.members)}
		must(0, s.store.ApplySnapshot(held(&pb.Snapshot{Metadata: held(first)})))
		must(0, s.store.SetHardState(held(&pb.HardState{Term: first.Term, Commit: first.Index})))
		s.config = raft.Config{ID: id, ElectionTick: timeoutTicks, HeartbeatTick: 1,
			Storage: s.store, MaxSizePerMsg: math.MaxUint64, MaxInflightMsgs: 256,
			Logger: &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)}}
		s.restart()
		c.servers[id] = s
	}
	return c
}

func (s *server) restart() {
	s.RawNode, s.state = must(raft.NewRawNode(&s.config)), ""
}

// handle follows the library's README.
func (c *cluster) handle(s *server, ready raft.Ready) {
	if !raft.IsEmptySnap(ready.Snapshot) {
		must(0, s.store.ApplySnapshot(ready.Snapshot))
		s.state = string(ready.Snapshot.Data)
	}
	must(0, s.store.Append(ready.Entries))
	if !raft.IsEmptyHardState(ready.HardState) {
		must(0, s.store.SetHardState(ready.HardState))
	}
	c.messages = append(c.messages, ready.Messages...)
	for _, it := range ready.CommittedEntries {
		if get(it.Type) == pb.EntryNormal {
			s.state += string(it.Data)
		} else {
			s.members = s.ApplyConfChange(decode(it.Data, &pb.ConfChangeV2{}))
		}
	}
	s.Advance(ready)
}

// work handles each Ready of these servers.
func (c *cluster) work(ids ...uint64) {
	for _, id := range ids {
		for s := c.servers[id]; s.HasReady(); {
			c.handle(s, s.Ready())
		}
	}
}

// deliver passes their messages to these servers, and drops all others.
func (c *cluster) deliver(ids ...uint64) {
	for _, it := range c.messages {
		for _, id := range ids {
			if get(it.To) == id {
				_ = c.servers[id].Step(it)
			}
		}
	}
	c.messages = nil
}

// settle runs these servers until they have nothing more to say.
func (c *cluster) settle(ids ...uint64) {
	for c.work(ids...); len(c.messages) > 0; c.work(ids...) {
		c.deliver(ids...)
	}
}

// elect makes the first of these servers their leader.
func (c *cluster) elect(ids ...uint64) *server {
	must(0, c.servers[ids[0]].Campaign())
	c.settle(ids...)
	return c.servers[ids[0]]
}

// change proposes steps such as "v4 r2", which adds the voter 4 and removes 2.
func (s *server) change(steps string) {
	must(0, s.ProposeConfChange(&pb.ConfChangeV2{Changes: must(pb.ConfChangesFromString(steps))}))
}

func (s *server) compact() {
	applied := s.BasicStatus().Applied
	must(s.store.CreateSnapshot(applied, s.members, []byte(s.state)))
	must(0, s.store.Compact(applied))
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func expect(t *testing.T, what string, actual any, wanted string) {
	t.Helper()
	if fmt.Sprint(actual) != wanted {
		t.Fatalf("%s is %v instead of %s", what, actual, wanted)
	}
}

func expectPanic(t *testing.T, wanted string, call func()) {
	defer func() {
		if actual := fmt.Sprint(recover()); !strings.Contains(actual, wanted) {
			t.Fatalf("the panic is %s instead of %s", actual, wanted)
		}
	}()
	call()
}
