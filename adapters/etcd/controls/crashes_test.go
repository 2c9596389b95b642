package controls

// These tests write the files that a crash leaves, with etcd's own packages.

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/clientv3"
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

func TestTornFirstWrite(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	check(must(bolt.Open(path, 0o600, nil)).Close())
	// A new database is one write of four pages. etcd panics if it cannot open the file.
	check(os.Truncate(path, int64(os.Getpagesize())))
	_, err := bolt.Open(path, 0o600, nil)
	expect(t, "the error", fmt.Sprint(err), "file size too small")
}

func TestCompactionLowersRevision(t *testing.T) {
	m := newMember(t)
	m.put()
	deletion := must(m.Delete(m.ctx, "key")).Header.Revision
	must(m.Compact(m.ctx, deletion, clientv3.WithCompactPhysical()))
	m.stop()
	// If its last batch of keys is full, a compaction writes this mark in a later transaction.
	db := must(bolt.Open(filepath.Join(m.config.Dir, "member", "snap", "db"), 0o600, nil))
	check(db.Update(func(tx *bolt.Tx) error {
		return tx.Bucket([]byte("meta")).Delete([]byte("finishedCompactRev"))
	}))
	check(db.Close())

	m.start()
	expect(t, "the revision", m.etcd.Server.KV().Rev(), deletion-2)
}
