package controls

// These tests write the files that a crash leaves, with etcd's own packages.

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"go.etcd.io/etcd/embed"
	"go.etcd.io/etcd/etcdserver/etcdserverpb"
	"go.etcd.io/etcd/wal"
	"go.uber.org/zap"
)

func TestEmptyWalHasNoMembers(t *testing.T) {
	m := newMember(t)
	header := must(m.Get(m.ctx, "key")).Header
	m.stop()
	check(os.RemoveAll(m.config.Dir))
	// The first step of `startNode`.
	ids := etcdserverpb.Metadata{NodeID: header.MemberId, ClusterID: header.ClusterId}
	directory := filepath.Join(m.config.Dir, "member", "wal")
	check(must(wal.Create(zap.NewNop(), directory, must(ids.Marshal()))).Close())

	// Etcd.Close would wait until the member is ready.
	server := must(embed.StartEtcd(m.config)).Server
	defer server.HardStop()
	select {
	case <-server.ReadyNotify():
		t.Fatal("the member serves")
	case <-time.After(50 * time.Duration(m.config.ElectionMs) * time.Millisecond):
	}
	expect(t, "the number of members", len(server.Cluster().Members()), 0)
}
