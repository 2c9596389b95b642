package main

import (
	"fmt"
	"log"
	"strconv"
	"strings"
	"sync"
	"time"
)

type primary struct {
	// Held during a write, so that the file and the records have the same order.
	writing sync.Mutex
	file    *logFile

	// Its lock guards the fields below.
	changed *sync.Cond
	// Each is "TIME VERB KEY VALUE", and is on the disk.
	records []string
	// How many records the backup has synced, or -1 until the logs have been compared.
	replicated int
}

func newPrimary(file *logFile, records []string) *primary {
	changed := sync.NewCond(new(sync.Mutex))
	return &primary{file: file, changed: changed, records: records, replicated: -1}
}

func (p *primary) update(change func()) {
	p.changed.L.Lock()
	defer p.changed.L.Unlock()
	change()
	p.changed.Broadcast()
}

func (p *primary) waitFor(condition func() bool) (records []string, replicated int) {
	p.changed.L.Lock()
	defer p.changed.L.Unlock()
	for !condition() {
		p.changed.Wait()
	}
	return p.records, p.replicated
}

func (p *primary) execute(c connection, request string) (string, error) {
	verb, rest, _ := strings.Cut(request, " ")
	if verb == "follow" {
		return "", p.feed(c, rest)
	}
	records, replicated := p.waitFor(func() bool { return p.replicated >= 0 })
	if verb == "get" {
		return "ok " + valueOf(rest, records[:replicated]), nil
	}
	p.writing.Lock()
	record := fmt.Sprintf("%020d %s", time.Now().UnixMicro(), request)
	p.file.append(record)
	count := p.file.count
	p.update(func() { p.records = append(p.records, record) })
	p.writing.Unlock()
	p.waitFor(func() bool { return p.replicated >= count })
	return "ok ", nil
}

func valueOf(key string, records []string) (value string) {
	var latest string
	for _, record := range records {
		fields := strings.SplitN(record, " ", 4)
		if len(fields) < 4 || fields[2] != key {
			continue
		}
		if hasBug("ordered-by-wall-clock") && fields[0] < latest {
			continue
		}
		if fields[1] == "put" {
			value = ""
		}
		value += fields[3]
		latest = fields[0]
	}
	return value
}

// feed takes the length and checksum of the backup's log, and sends it all further records.
func (p *primary) feed(c connection, position string) error {
	var count int
	var sum string
	if _, err := fmt.Sscan(position, &count, &sum); err != nil {
		return err
	}
	records, replicated := p.waitFor(func() bool { return true })
	if hasBug("empty-disk-trusted") && len(records) == 0 {
		count = 0
	} else if count > len(records) || sum != checksum(records[:count]...) {
		log.Fatal("the primary lacks records that the backup has")
	}
	_, err := c.ask(strconv.Itoa(max(replicated, 0)))
	for ; err == nil; count++ {
		p.update(func() { p.replicated = max(p.replicated, count) })
		records, _ = p.waitFor(func() bool { return len(p.records) > count })
		_, err = c.ask("record " + records[count])
	}
	return err
}
