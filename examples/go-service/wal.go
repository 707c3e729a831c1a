package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
)

// An entry is one write, and one line of the log.
type entry struct {
	Index    int
	Key      string
	Value    string
	Checksum uint32
	Release  int
}

func (e entry) sum() uint32 {
	return crc32.ChecksumIEEE([]byte(e.Key + "=" + e.Value))
}

// readLog returns the entries before a torn tail.
func readLog(path string) (entries []entry, err error) {
	content, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for line := range bytes.Lines(content) {
		var e entry
		if !bytes.HasSuffix(line, []byte("\n")) || json.Unmarshal(line, &e) != nil {
			break
		}
		if e.Index != len(entries) {
			return nil, fmt.Errorf("expected entry %d, found %d", len(entries), e.Index)
		}
		entries = append(entries, e)
	}
	return entries, nil
}

// verifyLog tests the checksums too, which a start does not take the time for.
func verifyLog(path string) error {
	entries, err := readLog(path)
	for _, e := range entries {
		if e.Checksum != e.sum() {
			return fmt.Errorf("entry %d has a wrong checksum", e.Index)
		}
	}
	return err
}

// rewriteLog discards a torn tail. After a failed sync, only writing the entries again makes them durable.
func rewriteLog(path string, entries []entry) (*os.File, error) {
	var content bytes.Buffer
	for _, e := range entries {
		if err := json.NewEncoder(&content).Encode(e); err != nil {
			return nil, err
		}
	}
	file, err := os.Create(path + ".new")
	if err != nil {
		return nil, err
	}
	_, err = content.WriteTo(file)
	if err := errors.Join(err, file.Sync()); err != nil {
		return nil, err
	}
	if err := os.Rename(file.Name(), path); err != nil || has("no-directory-sync") {
		return file, err
	}
	directory, err := os.Open(filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	return file, errors.Join(directory.Sync(), directory.Close())
}

func appendLog(file *os.File, e entry) error {
	if err := json.NewEncoder(file).Encode(e); err != nil {
		return err
	}
	return file.Sync()
}
