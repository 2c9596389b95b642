//go:debug asynctimerchan=0

// Package controls shows each finding without the laboratory: natively, on the library's own stores
// and transport for tests. A test passes if the library has the fault. From 1.7.0 on, the tests need
// the tag `prevote`.
package controls

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// No election timer expires unless a test waits this long.
const timeout = time.Minute

// What a request takes to reach its link.
const flight = time.Millisecond

var errLost = errors.New("lost")

// A link decides the fate of a request. It may call deliver early, late or never.
type link func(to *server, request any, deliver func() error) error

type server struct {
	*raft.Raft
	id        raft.ServerID
	config    *raft.Config
	network   *network
	disk      *disk
	snapshots raft.SnapshotStore
	service   *service
}

// cluster runs a test in virtual time. The first server leads.
func cluster(t *testing.T, size int, trailingLogs uint64, test func(*testing.T, []*server)) {
	hasEnded := false
	defer func() {
		// Some faults block a goroutine of the library beyond its shutdown.
		if why := recover(); why != nil && !(hasEnded && strings.Contains(fmt.Sprint(why), "blocked")) {
			panic(why)
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		var members raft.Configuration
		all := make([]*server, size)
		for at := range all {
			address, inner := raft.NewInmemTransport(raft.ServerAddress(fmt.Sprint(at)))
			c := raft.DefaultConfig()
			c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = timeout, timeout, timeout
			c.LocalID, c.LogOutput, c.TrailingLogs = raft.ServerID(address), io.Discard, trailingLogs
			c.SnapshotInterval, c.ShutdownOnRemove = 1000*timeout, false
			c.CommitTimeout = 200 * time.Millisecond
			all[at] = &server{id: c.LocalID, config: c, disk: &disk{InmemStore: raft.NewInmemStore()},
				network: &network{InmemTransport: inner, all: all}}
			all[at].snapshots = must(raft.NewFileSnapshotStore(t.TempDir(), 3, io.Discard))
			members.Servers = append(members.Servers, raft.Server{ID: c.LocalID, Address: address})
		}
		for _, s := range all {
			for _, other := range all {
				s.network.Connect(other.address(), other.network.InmemTransport)
			}
			must(0, raft.BootstrapCluster(s.config, s.disk, s.disk, s.snapshots, s.network, members))
			s.start()
		}
		defer func() {
			for _, s := range all {
				s.Shutdown()
			}
			hasEnded = true
		}()
		connect(all)
		all[0].campaign()
		test(t, all)
	})
}

func (s *server) address() raft.ServerAddress { return s.network.LocalAddr() }

func (s *server) start() {
	s.service = &service{}
	s.Raft = must(raft.NewRaft(s.config, s.service, s.disk, s.disk, s.snapshots, s.network))
}

// campaign starts one election with a TimeoutNow request, so the lease of a leader does not stop it.
func (s *server) campaign() {
	// A request in flight would carry the new term back across a link that was just cut.
	time.Sleep(2 * flight)
	reply := &raft.TimeoutNowResponse{}
	request := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: 3}}
	must(0, s.network.InmemTransport.TimeoutNow(s.id, s.address(), request, reply))
	time.Sleep(time.Second)
}

// propose appends a command for each letter, and leaves time to commit them.
func (s *server) propose(letters string) {
	for _, letter := range []byte(letters) {
		s.Apply([]byte{letter}, 0)
	}
	time.Sleep(time.Second)
}

func (s *server) sendBy(by link) { s.network.link.Store(by) }

// connect lets the servers of each part reach only each other.
func connect(parts ...[]*server) {
	for _, part := range parts {
		part := part
		for _, s := range part {
			s.sendBy(func(to *server, _ any, deliver func() error) error {
				if !slices.Contains(part, to) {
					return errLost
				}
				return deliver()
			})
		}
	}
}

type network struct {
	*raft.InmemTransport
	all       []*server
	link      atomic.Value
	snapshots atomic.Int32
	fastPath  func(raft.RPC)
}

func (n *network) send(to raft.ServerID, request any, deliver func() error) error {
	// A change of the link does not affect a request in flight.
	by := n.link.Load().(link)
	time.Sleep(flight)
	return by(n.all[to[0]-'0'], request, deliver)
}

func (n *network) SetHeartbeatHandler(handler func(raft.RPC)) { n.fastPath = handler }

func (n *network) AppendEntriesPipeline(raft.ServerID,
	raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

func (n *network) AppendEntries(id raft.ServerID, to raft.ServerAddress,
	in *raft.AppendEntriesRequest, out *raft.AppendEntriesResponse) error {
	return n.send(id, in, func() error { return n.InmemTransport.AppendEntries(id, to, in, out) })
}

func (n *network) RequestVote(id raft.ServerID, to raft.ServerAddress,
	in *raft.RequestVoteRequest, out *raft.RequestVoteResponse) error {
	return n.send(id, in, func() error { return n.InmemTransport.RequestVote(id, to, in, out) })
}

func (n *network) TimeoutNow(id raft.ServerID, to raft.ServerAddress,
	in *raft.TimeoutNowRequest, out *raft.TimeoutNowResponse) error {
	return n.send(id, in, func() error { return n.InmemTransport.TimeoutNow(id, to, in, out) })
}

func (n *network) InstallSnapshot(id raft.ServerID, to raft.ServerAddress,
	in *raft.InstallSnapshotRequest, out *raft.InstallSnapshotResponse, data io.Reader) error {
	state := strings.NewReader(string(must(io.ReadAll(data))))
	return n.send(id, in, func() error {
		n.snapshots.Add(1)
		// This keeps an endless loop of snapshots cheap.
		time.Sleep(time.Second)
		return n.InmemTransport.InstallSnapshot(id, to, in, out, state)
	})
}

type disk struct {
	*raft.InmemStore
	// What the write of a term takes, in nanoseconds.
	latency atomic.Int64
	// The server crashes before it writes the candidate of a vote.
	losesCandidate atomic.Bool
}

func (d *disk) SetUint64(key []byte, value uint64) error {
	time.Sleep(time.Duration(d.latency.Load()))
	return d.InmemStore.SetUint64(key, value)
}

func (d *disk) Set(key, value []byte) error {
	if d.losesCandidate.Load() {
		return errLost
	}
	return d.InmemStore.Set(key, value)
}

// The state of a service is the text of all its commands.
type service struct {
	text atomic.Value
	// What the write of a snapshot takes, in nanoseconds.
	latency atomic.Int64
}

func (s *service) state() string {
	text, _ := s.text.Load().(string)
	return text
}

func (s *service) Apply(entry *raft.Log) any {
	return s.text.Swap(s.state() + string(entry.Data))
}

func (s *service) Snapshot() (raft.FSMSnapshot, error) {
	return frozen{s.state(), time.Duration(s.latency.Load())}, nil
}

func (s *service) Restore(source io.ReadCloser) error {
	s.text.Store(string(must(io.ReadAll(source))))
	return nil
}

type frozen struct {
	text    string
	latency time.Duration
}

func (frozen) Release() {}

func (f frozen) Persist(sink raft.SnapshotSink) error {
	time.Sleep(f.latency)
	must(io.WriteString(sink, f.text))
	return sink.Close()
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func expect(t *testing.T, what string, found, wanted any) {
	t.Helper()
	if found != wanted {
		t.Fatalf("%s: %v, not %v", what, found, wanted)
	}
}
