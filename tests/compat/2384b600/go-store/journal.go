package main

import (
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"sync"
)

// A journal has a line for each write.
type journal struct {
	mu     sync.Mutex
	file   *os.File
	syncs  bool
	values map[string]string
}

func openJournal(name string, syncs bool) *journal {
	file, err := os.OpenFile(name, os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o600)
	check(err)
	content, err := io.ReadAll(file)
	check(err)
	j, length := &journal{file: file, syncs: syncs, values: map[string]string{}}, 0
	for _, line := range strings.SplitAfter(string(content), "\n") {
		var key, value string
		// A power failure can tear the last line.
		if fmt.Sscanf(line, "%q %q", &key, &value); line != record(key, value) {
			break
		}
		j.values[key], length = value, length+len(line)
	}
	log.Printf("recovered %d keys from %d of %d bytes", len(j.values), length, len(content))
	check(file.Truncate(int64(length)))
	check(file.Sync())
	directory, err := os.Open(".")
	check(err)
	defer directory.Close()
	check(directory.Sync())
	return j
}

func record(key, value string) string { return fmt.Sprintf("%q %q\n", key, value) }

func (j *journal) put(key, value string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	_, err := j.file.WriteString(record(key, value))
	check(err)
	if j.syncs {
		check(j.file.Sync())
	}
	j.values[key] = value
}

func (j *journal) get(key string) (value string, found bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	value, found = j.values[key]
	return value, found
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
