package main

import (
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// A slow disk stays below this limit, even on a clock that runs at double speed.
const syncTimeout = 1100 * time.Millisecond

// A logFile has a line "CHECKSUM NUMBER RECORD" for each record. Any disk error stops the server.
type logFile struct {
	file  *os.File
	count int
}

func checksum(records ...string) string {
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(strings.Join(records, "\n"))))
}

func encode(number int, record string) string {
	return fmt.Sprintln(checksum(record), number, record)
}

// decode stops at the first bad line. Only the peer can tell a torn write from lost data.
func decode(text string) (records []string) {
	for number, line := range strings.SplitAfter(text, "\n") {
		line, isComplete := strings.CutSuffix(line, "\n")
		fields := strings.SplitN(line, " ", 3)
		if !isComplete || len(fields) < 3 || fields[1] != strconv.Itoa(number) {
			break
		}
		if fields[0] != checksum(fields[2]) && !hasBug("checksum-unchecked") {
			break
		}
		records = append(records, fields[2])
	}
	return records
}

// openLog copies the records to a new file, because after a failed sync the cache can show data
// that will never reach the disk.
func openLog() (*logFile, []string) {
	text, err := os.ReadFile("data/log")
	isFirstStart := os.IsNotExist(err)
	if hasBug("first-start-not-atomic") {
		_, err := os.Stat("data")
		isFirstStart = os.IsNotExist(err)
	}
	if !isFirstStart {
		must(err)
	}
	must(os.MkdirAll("data", 0o755))
	syncPath(".")
	records := decode(string(text))
	var lines strings.Builder
	for number, record := range records {
		lines.WriteString(encode(number, record))
	}
	file, err := os.Create("data/log.tmp")
	must(err)
	_, err = file.WriteString(lines.String())
	must(err)
	must(file.Sync())
	must(os.Rename("data/log.tmp", "data/log"))
	if hasBug("wrong-directory-synced") {
		syncPath(".")
	} else {
		syncPath("data")
	}
	return &logFile{file, len(records)}, records
}

func syncPath(path string) {
	file, err := os.Open(path)
	must(err)
	defer file.Close()
	must(file.Sync())
}

func (l *logFile) append(record string) {
	began := time.Now()
	_, err := l.file.WriteString(encode(l.count, record))
	switch isFull := errors.Is(err, syscall.ENOSPC); {
	case isFull && hasBug("full-disk-ignored"):
	case !isFull && hasBug("failed-write-ignored"):
	default:
		must(err)
	}
	must(l.sync())
	// In the simulator, the disk blocks all goroutines, so a timeout can only be noticed afterwards.
	if hasBug("late-write-retried") && time.Since(began) > syncTimeout {
		l.append(record)
		return
	}
	l.count++
}

func (l *logFile) sync() error {
	switch {
	case hasBug("no-sync"):
	case hasBug("ack-before-sync"):
		time.AfterFunc(5*time.Millisecond, func() { must(l.file.Sync()) })
	case hasBug("failed-sync-retried"):
		for l.file.Sync() != nil {
		}
	default:
		return l.file.Sync()
	}
	return nil
}
