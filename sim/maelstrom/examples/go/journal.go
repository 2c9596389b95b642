// A file of facts that survives power failures.

package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io"
	"os"
)

type journal struct{ file *os.File }

func checksum(record []byte) string {
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE(record))
}

// openJournal replays the records that are not torn.
func openJournal(node string, replay func(map[string]int)) *journal {
	file, err := os.OpenFile(node+".journal", os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o644)
	must(err)
	// The name of a new file is durable only after a sync of its directory.
	directory, err := os.Open(".")
	must(err)
	must(directory.Sync())
	must(directory.Close())
	// A killed process may have left a record that is not durable yet.
	must(file.Sync())
	content, err := io.ReadAll(file)
	must(err)
	for _, line := range bytes.Split(content, []byte("\n")) {
		sum, record, _ := bytes.Cut(line, []byte(" "))
		var facts map[string]int
		if string(sum) == checksum(record) && json.Unmarshal(record, &facts) == nil {
			replay(facts)
		}
	}
	return &journal{file}
}

func (j *journal) append(facts map[string]int) {
	record, err := json.Marshal(facts)
	must(err)
	// A newline at each end keeps a torn record apart from both of its neighbors.
	_, err = fmt.Fprintf(j.file, "\n%s %s\n", checksum(record), record)
	must(err)
	if !variant("no-sync") {
		must(j.file.Sync())
	}
}
