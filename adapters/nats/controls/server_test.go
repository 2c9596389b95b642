// Real servers, each with its own wall clock. The variable NATS_SOURCE names a checkout to build in
// place of Debian's source.

package controls

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const (
	timeout = 2 * time.Minute
	// JetStream requires a route, even of the first server.
	noPeer = "nats://127.0.0.1:0"
)

// Linux has one wall clock for all processes, so this replaces Now in Go's package time.
const shiftedNow = `
var secondsAhead = func() int64 {
	text, _ := syscall.Getenv("CLOCK_AHEAD")
	ahead, _ := ParseDuration(text)
	return int64(ahead / Second)
}()

func Now() Time {
	now := unshiftedNow()
	now.addSec(secondsAhead)
	return now
}
`

func buildServer(t *testing.T) (program string) {
	dir := t.TempDir()
	write := func(name, text string) string {
		check(os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		return filepath.Join(dir, name)
	}
	build := exec.Command("go", "build", "-o", dir+"/server", "-overlay", dir+"/overlay.json")
	build.Dir = "/usr/share/gocode/src/github.com/nats-io/nats-server"
	if checkout := os.Getenv("NATS_SOURCE"); checkout != "" {
		build.Dir = checkout
		// A checkout is a module. The toolchain must stay the one whose library is replaced.
		build.Env = append(os.Environ(), "GO111MODULE=on", "GOPATH=", "GOTOOLCHAIN=local")
	}
	library := strings.TrimSpace(string(must(exec.Command("go", "env", "GOROOT").Output()))) + "/src/time/"
	original := string(must(os.ReadFile(library + "time.go")))
	write("overlay.json", string(must(json.Marshal(map[string]any{"Replace": map[string]string{
		library + "time.go":    write("time.go", strings.Replace(original, "func Now()", "func unshiftedNow()", 1)),
		library + "shifted.go": write("shifted.go", "package time\nimport \"syscall\"\n"+shiftedNow),
	}}))))
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("cannot build %s: %v\n%s", build.Dir, err, output)
	}
	return dir + "/server"
}

type server struct {
	url, route string
	kill       func()
}

func startServer(t *testing.T, program, name, route string, clockAhead time.Duration) server {
	dir := t.TempDir()
	node := exec.Command(program, "-name", name, "-addr", "127.0.0.1", "-port", "-1",
		"-cluster_name", "lab", "-cluster", "nats://127.0.0.1:-1", "-routes", route,
		"-jetstream", "-store_dir", dir, "-ports_file_dir", dir)
	node.Env = []string{"CLOCK_AHEAD=" + clockAhead.String()}
	check(node.Start())
	kill := func() { node.Process.Kill(); node.Wait() }
	t.Cleanup(kill)
	var ports struct{ Nats, Cluster []string }
	retry(t, func() error {
		text, err := os.ReadFile(fmt.Sprintf("%s/server_%d.ports", dir, node.Process.Pid))
		if err != nil {
			return err
		}
		return json.Unmarshal(text, &ports)
	})
	return server{url: ports.Nats[0], route: ports.Cluster[0], kill: kill}
}

func retry(t *testing.T, attempt func() error) {
	t.Helper()
	deadline := time.Now().Add(timeout)
	for err := attempt(); err != nil; err = attempt() {
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
		time.Sleep(50 * time.Millisecond)
	}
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
