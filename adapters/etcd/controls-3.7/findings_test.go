// These tests show the findings in etcd 3.7.1. Each passes if its bug is present.

package controls

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

func TestProgressReachesLaterWatch(t *testing.T) {
	m := newMember(t)
	old := m.put()
	create := func(start int64) *pb.WatchRequest {
		request := &pb.WatchCreateRequest{Key: []byte("key"), StartRevision: start}
		return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: request}}
	}
	progress := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}}
	// The server sends from two queues, and picks one at random.
	for attempt := 0; attempt < 50; attempt++ {
		stream := must(pb.NewWatchClient(m.ActiveConnection()).Watch(m.ctx))
		check(stream.Send(create(0)))
		must(stream.Recv())
		for i := 0; i < 50; i++ {
			check(stream.Send(progress))
		}
		check(stream.Send(create(old)))
		for !must(stream.Recv()).Created {
		}
		// The ID -1 stands for all watches of the stream.
		if reply := must(stream.Recv()); reply.WatchId == -1 {
			expect(t, "the progress", reply.Header.Revision, old)
			return
		}
	}
	t.Fatal("the event is always first")
}

func TestOlderSnapshotIsRecordedLast(t *testing.T) {
	members := newCluster(t, 3)
	for _, m := range members {
		m.config.SnapshotCount, m.config.SnapshotCatchUpEntries = 5, 2
		m.stop()
		m.start()
	}
	m := members[2]
	m.stop()
	directory := filepath.Join(m.config.Dir, "member", "wal")
	snapshots := must(wal.ValidSnapshotEntries(zap.NewNop(), directory))
	own := snapshots[len(snapshots)-1]
	for i := 0; i < 30; i++ {
		must(members[0].Get(m.ctx, "key"))
		members[0].put()
	}
	m.start()
	m.put()
	m.stop()

	// The member's own snapshot was slow, and is recorded after the one from the leader.
	snapshots = must(wal.ValidSnapshotEntries(zap.NewNop(), directory))
	log := must(wal.Open(zap.NewNop(), directory, snapshots[len(snapshots)-1]))
	_, _, _, err := log.ReadAll()
	check(err)
	check(log.SaveSnapshot(own))
	check(log.Close())

	m.config.ZapLoggerBuilder = embed.NewZapLoggerBuilder(zap.NewNop().WithOptions(zap.WithFatalHook(zapcore.WriteThenPanic)))
	defer func() {
		expect(t, "the refusal", strings.Contains(fmt.Sprint(recover()), "failed to read WAL"), true)
	}()
	m.start()
}
