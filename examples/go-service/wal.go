package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
)

// An entry is one write, and one line of the log.
type entry struct {
	Index    int
	Key      string
	Value    string
	Checksum uint32
}

func (e entry) sum() uint32 {
	return crc32.ChecksumIEEE([]byte(e.Key + "=" + e.Value))
}

// readLog returns the entries before a torn tail, and their size in bytes.
func readLog(path string) (entries []entry, size int64, err error) {
	content, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, 0, err
	}
	for line := range bytes.Lines(content) {
		var e entry
		if !bytes.HasSuffix(line, []byte("\n")) || json.Unmarshal(line, &e) != nil {
			break
		}
		if e.Index != len(entries) {
			return nil, 0, fmt.Errorf("expected entry %d, found %d", len(entries), e.Index)
		}
		entries = append(entries, e)
		size += int64(len(line))
	}
	return entries, size, nil
}

// verifyLog tests the checksums too, which a start does not take the time for.
func verifyLog(path string) error {
	entries, _, err := readLog(path)
	for _, e := range entries {
		if e.Checksum != e.sum() {
			return fmt.Errorf("entry %d has a wrong checksum", e.Index)
		}
	}
	return err
}

// openLog discards a torn tail, and syncs what an earlier process may have left unsynced.
func openLog(path string, size int64) (*os.File, error) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return nil, err
	}
	return file, errors.Join(file.Truncate(size), file.Sync())
}

func appendLog(file *os.File, e entry) error {
	if err := json.NewEncoder(file).Encode(e); err != nil {
		return err
	}
	return file.Sync()
}
