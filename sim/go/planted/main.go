// Command planted is a key/value store that survives every kind of fault, unless -bug plants a bug.
// cli/tests/it/planted_store.rs lists the bugs and the faults that expose them, and
// adapters/tokio/tests/it/planted has the same store on tokio.
//
// The primary syncs each write to its log, sends it to the backup, and replies once the backup has
// synced it too. The backup's log is therefore a prefix of the primary's, and contains everything
// that a client has seen. The servers check both properties whenever they connect. A server that
// has lost data stops instead of repairing itself, because a repair would hide the planted bugs.
package main

import (
	"bufio"
	"errors"
	"flag"
	"io"
	"log"
	"net"
	"strings"
	"syscall"
)

const (
	primaryHost = "s1"
	port        = ":7000"
)

var (
	index = flag.Int("index", 0, "0 for the primary, 1 for the backup")
	bug   = flag.String("bug", "none", "the bug to plant")
)

func hasBug(name string) bool { return *bug == name }

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// A connection carries lines: a greeting from the server, one request, and its reply.
type connection struct {
	net.Conn
	lines *bufio.Reader
}

func (c connection) send(line string) error {
	_, err := c.Write([]byte(line + "\n"))
	return err
}

func (c connection) receive() (string, error) {
	line, err := c.lines.ReadString('\n')
	return strings.TrimSuffix(line, "\n"), err
}

func (c connection) ask(line string) (string, error) {
	if err := c.send(line); err != nil {
		return "", err
	}
	return c.receive()
}

type role interface {
	execute(c connection, request string) (reply string, err error)
}

func answer(server role, c connection) {
	defer c.Close()
	var reply string
	request, err := c.ask("hello")
	if err == nil {
		reply, err = server.execute(c, request)
	}
	if err == io.EOF {
		return
	} else if err != nil {
		reply = "error " + err.Error()
	}
	if err := c.send(reply); hasBug("epipe-is-fatal") && errors.Is(err, syscall.EPIPE) {
		log.Fatal(err)
	}
}

func main() {
	flag.Parse()
	var server role
	if *index == 0 {
		server = newPrimary(openLog())
	} else {
		server = startBackup(openLog())
	}
	listener, err := net.Listen("tcp", port)
	must(err)
	for {
		conn, err := listener.Accept()
		must(err)
		go answer(server, connection{conn, bufio.NewReader(conn)})
	}
}
