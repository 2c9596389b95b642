// A replaced member of etcd 3.7.1 can start under its removed ID. The tests pass if it does.

package controls

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdmain"
)

// TestMain lets the test binary serve as the etcd program, so that a member can panic by itself.
func TestMain(m *testing.M) {
	if os.Args[0] == "etcd" {
		etcdmain.Main(os.Args)
		return
	}
	m.Run()
}

func (m *member) peerURL() string { return m.config.AdvertisePeerUrls[0].String() }

func (m *member) id() uint64 { return uint64(m.etcd.Server.MemberID()) }

// A process is a member that runs as the etcd program, with its log in a file.
type process struct {
	// running ends with the process, or at the test's deadline.
	running context.Context
	log     string
}

// join starts a stopped member as a process that joins the existing cluster.
func (m *member) join(t *testing.T) *process {
	log := must(os.Create(filepath.Join(t.TempDir(), "log")))
	defer log.Close()
	command := exec.Command(must(os.Executable()))
	client := m.Endpoints()[0]
	command.Args = []string{"etcd", "--name", m.config.Name, "--data-dir", m.config.Dir,
		"--listen-peer-urls", m.peerURL(), "--initial-advertise-peer-urls", m.peerURL(),
		"--listen-client-urls", client, "--advertise-client-urls", client,
		"--initial-cluster", m.config.InitialCluster, "--initial-cluster-state", "existing"}
	command.Stderr = log
	check(command.Start())
	running, end := context.WithCancelCause(m.ctx)
	go func() { end(command.Wait()) }()
	t.Cleanup(func() {
		// This fails if the process has ended already.
		_ = command.Process.Kill()
		<-running.Done()
	})
	return &process{running, log.Name()}
}

// await returns when the process has logged the text.
func (p *process) await(t *testing.T, text string) {
	t.Helper()
	for {
		end := context.Cause(p.running)
		log := string(must(os.ReadFile(p.log)))
		if strings.Contains(log, text) {
			return
		}
		if end != nil {
			t.Fatalf("the member does not log %s (%v), but:\n%.20000s", text, end, log)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// refusal is the log line of a member that gets a message for another ID.
func refusal(own, addressee uint64) string {
	return fmt.Sprintf(`mismatch member","local-member-id":"%x","mismatch-member-id":"%x"`, own, addressee)
}

// whenHealthy repeats a membership change until the peers have been connected for long enough.
func whenHealthy[T any](change func() (T, error)) T {
	for {
		reply, err := change()
		if !errors.Is(err, rpctypes.ErrUnhealthy) {
			return must(reply, err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// clusterInURLOrder returns three members in the order in which a new member asks its peers.
func clusterInURLOrder(t *testing.T) (first, second, third *member) {
	members := newCluster(t, 3)
	slices.SortFunc(members, func(a, b *member) int { return strings.Compare(a.peerURL(), b.peerURL()) })
	// The leader must stay in office while a process starts, even without a quorum.
	for _, m := range members {
		m.config.ElectionMs = 5000
		m.stop()
		m.start()
	}
	return members[0], members[1], members[2]
}

// replace removes, wipes and adds a member as etcd's manual says. The leader replicates both
// changes, but does not apply them until catchUp is called.
func replace(t *testing.T, old, leader, follower *member) (removed, added uint64, catchUp func()) {
	follower.put()
	server := follower.etcd.Server
	check(server.MoveLeader(follower.ctx, server.Lead(), leader.id()))
	removed = old.id()
	old.stop()

	// A commit to a slow disk holds this lock, and the next write waits for it.
	database := leader.etcd.Server.Backend().BatchTx()
	database.LockOutsideApply()
	catchUp = sync.OnceFunc(database.Unlock)
	t.Cleanup(catchUp)
	follower.put()

	whenHealthy(func() (*clientv3.MemberRemoveResponse, error) { return follower.MemberRemove(follower.ctx, removed) })
	check(os.RemoveAll(old.config.Dir))
	reply := whenHealthy(func() (*clientv3.MemberAddResponse, error) {
		return follower.MemberAdd(follower.ctx, []string{old.peerURL()})
	})
	return removed, reply.Member.ID, catchUp
}

func TestReplacementTakesRemovedID(t *testing.T) {
	leader, follower, m := clusterInURLOrder(t)
	removed, added, catchUp := replace(t, m, leader, follower)

	// The follower would report the ID as removed, which can stop the member before it panics.
	follower.stop()
	p := m.join(t)
	p.await(t, "is out of range [lastIndex(0)]")
	<-p.running.Done()
	expect(t, "the end of the process", context.Cause(p.running).Error(), "exit status 2")

	// The member has stored the removed ID, so a restart does not help once the leader is current.
	catchUp()
	follower.start()
	must(leader.Get(m.ctx, "key"))
	m.join(t).await(t, refusal(removed, added))
}

// In this control the leader lags as well, but the new member asks the follower first.
func TestReplacementJoinsThroughCurrentPeer(t *testing.T) {
	follower, leader, m := clusterInURLOrder(t)
	removed, added, catchUp := replace(t, m, leader, follower)

	m.join(t).await(t, refusal(added, removed))
	catchUp()
	expect(t, "the ID", must(m.Get(m.ctx, "key")).Header.MemberId, added)
}
