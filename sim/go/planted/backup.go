package main

import (
	"bufio"
	"errors"
	"fmt"
	"log"
	"net"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	dialTimeout  = 300 * time.Millisecond
	replyTimeout = 2 * time.Second
	retryAfter   = 100 * time.Millisecond
)

// It soon notices a restarted peer, but only the longest partitions make it time out.
var keepAlive = net.KeepAliveConfig{
	Enable: true, Idle: time.Second, Interval: time.Second, Count: 45,
}

type lookup struct {
	addresses []string
	err       error
}

type backup struct {
	file    *logFile
	records []string
	cached  atomic.Pointer[lookup]
}

func startBackup(file *logFile, records []string) *backup {
	b := &backup{file: file, records: records}
	go func() {
		for {
			if err := b.follow(); hasBug("timeout-is-fatal") && errors.Is(err, syscall.ETIMEDOUT) {
				log.Fatal(err)
			}
			time.Sleep(retryAfter)
		}
	}()
	return b
}

func (b *backup) resolve() ([]string, error) {
	if cached := b.cached.Load(); cached != nil {
		return cached.addresses, cached.err
	}
	addresses, err := net.LookupHost(primaryHost)
	if err == nil && hasBug("address-cached") || err != nil && hasBug("failed-lookup-cached") {
		b.cached.Store(&lookup{addresses, err})
	}
	return addresses, err
}

func (b *backup) dial() (connection, error) {
	addresses, err := b.resolve()
	if err != nil {
		return connection{}, err
	}
	dialer := net.Dialer{Timeout: dialTimeout, KeepAlive: -1}
	conn, err := dialer.Dial("tcp", addresses[0]+port)
	if err != nil {
		return connection{}, err
	}
	c := connection{conn, bufio.NewReader(conn)}
	c.SetDeadline(time.Now().Add(replyTimeout))
	if _, err = c.receive(); err != nil {
		c.Close()
	}
	if hasBug("dial-proves-health") && errors.Is(err, os.ErrDeadlineExceeded) {
		log.Fatal("the peer is running but sends no greeting, so it must be another program")
	}
	return c, err
}

// follow copies records from the primary until the connection fails.
func (b *backup) follow() error {
	c, err := b.dial()
	if err != nil {
		return err
	}
	defer c.Close()
	c.SetDeadline(time.Time{})
	if !hasBug("no-keep-alive") {
		c.Conn.(*net.TCPConn).SetKeepAliveConfig(keepAlive)
	}
	line, err := c.ask(fmt.Sprintf("follow %d %s", len(b.records), checksum(b.records...)))
	if err != nil {
		return err
	}
	if acknowledged, err := strconv.Atoi(line); err != nil {
		return err
	} else if acknowledged > len(b.records) {
		log.Fatal("the backup has lost records that it acknowledged")
	}
	for {
		if line, err = c.ask("synced"); err != nil {
			return err
		}
		record, isRecord := strings.CutPrefix(line, "record ")
		if !isRecord {
			return errors.New(line)
		}
		b.file.append(record)
		b.records = append(b.records, record)
	}
}

func (b *backup) execute(_ connection, request string) (string, error) {
	reply, err := b.forward(request)
	if hasBug("resend-after-reset") && errors.Is(err, syscall.ECONNRESET) {
		return b.forward(request)
	}
	return reply, err
}

func (b *backup) forward(request string) (string, error) {
	c, err := b.dial()
	if err != nil {
		return "", err
	}
	defer c.Close()
	return c.ask(request)
}
