// Package controls shows the findings in etcd 3.4.23 without the simulator, on embedded members.
// A test passes if the bug is present.
package controls

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/embed"
)

const settings = `
name: NAME
data-dir: DATA
listen-peer-urls: PEER
initial-advertise-peer-urls: PEER
initial-cluster: ALL
listen-client-urls: CLIENT
advertise-client-urls: CLIENT
heartbeat-interval: 10
election-timeout: 100
logger: zap
log-level: error
`

// A member has a client that outlives its restarts.
type member struct {
	*clientv3.Client
	ctx    context.Context
	config *embed.Config
	etcd   *embed.Etcd
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func expect[T comparable](t *testing.T, what string, found, wanted T) {
	t.Helper()
	if found != wanted {
		t.Fatalf("%s is %v, not %v", what, found, wanted)
	}
}

func freeURLs(count int) (urls []string) {
	for len(urls) < count {
		listener := must(net.Listen("tcp", "127.0.0.1:0"))
		defer listener.Close()
		urls = append(urls, "http://"+listener.Addr().String())
	}
	return urls
}

func newMember(t *testing.T) *member { return newCluster(t, 1)[0] }

func newCluster(t *testing.T, size int) (members []*member) {
	urls := freeURLs(2 * size)
	var peers []string
	for i, url := range urls[:size] {
		peers = append(peers, fmt.Sprint(i, "=", url))
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	t.Cleanup(cancel)
	for i, url := range urls[size:] {
		// The keys of the file are the same in all of 3.4, unlike the fields of embed.Config.
		file := filepath.Join(t.TempDir(), "etcd.yml")
		filled := strings.NewReplacer("NAME", fmt.Sprintf(`"%d"`, i), "DATA", file+".data",
			"PEER", urls[i], "CLIENT", url, "ALL", strings.Join(peers, ","))
		check(os.WriteFile(file, []byte(filled.Replace(settings)), 0o600))
		m := &member{ctx: ctx, config: must(embed.ConfigFromFile(file))}
		m.etcd = must(embed.StartEtcd(m.config))
		m.Client = must(clientv3.NewFromURL(url))
		t.Cleanup(func() {
			m.Close()
			m.stop()
		})
		members = append(members, m)
	}
	for _, m := range members {
		<-m.etcd.Server.ReadyNotify()
	}
	return members
}

func (m *member) start() {
	m.etcd = must(embed.StartEtcd(m.config))
	<-m.etcd.Server.ReadyNotify()
}

func (m *member) stop() {
	if m.etcd != nil {
		m.etcd.Close()
		m.etcd = nil
	}
}

func (m *member) put() int64 { return must(m.Put(m.ctx, "key", "value")).Header.Revision }

func (m *member) watch(start int64) clientv3.WatchChan {
	return m.Watch(m.ctx, "key", clientv3.WithRev(start))
}

// nextEvent returns the first revision of the next reply with events, or 0 if the watch ends.
func nextEvent(watch clientv3.WatchChan) int64 {
	for reply := range watch {
		if len(reply.Events) > 0 {
			return reply.Events[0].Kv.ModRevision
		}
	}
	return 0
}
