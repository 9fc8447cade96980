// SPDX-License-Identifier: Apache-2.0
// Verifies a ledger with the packages behind Go's checksum database. It shares no code with Lightcone.
//
//	verifier PUBLIC_KEY ledger DIR               prints the number of records
//	verifier PUBLIC_KEY consistency DIR OLDER    prints the number of hashes in the proof
//	verifier PUBLIC_KEY inclusion PROOF          prints the record
//	verifier SIGNING_KEY sign TEXT               prints the signed note
package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"
)

const tileHeight = 8

func require(holds bool, problem ...any) {
	if !holds {
		fmt.Fprintln(os.Stderr, problem...)
		os.Exit(1)
	}
}

func check(err error) {
	require(err == nil, err)
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func read(path ...string) string {
	return string(must(os.ReadFile(filepath.Join(path...))))
}

func lines(text string) []string {
	return strings.Split(strings.TrimSuffix(text, "\n"), "\n")
}

func openCheckpoint(key, text string) tlog.Tree {
	verifier := must(note.NewVerifier(key))
	body := lines(must(note.Open([]byte(text), note.VerifierList(verifier))).Text)
	require(len(body) >= 3 && body[0] == verifier.Name(), "the checkpoint has another origin")
	return tlog.Tree{N: must(strconv.ParseInt(body[1], 10, 64)), Hash: must(tlog.ParseHash(body[2]))}
}

func entryOf(record []byte) []byte {
	var head struct{ Kind, Timestamp string }
	check(json.Unmarshal(record, &head))
	return fmt.Appendf(nil, "%s %s %x\n", head.Kind, head.Timestamp, sha256.Sum256(record))
}

// A directory is a tlog.TileReader.
type directory string

func (directory) Height() int                     { return tileHeight }
func (directory) SaveTiles([]tlog.Tile, [][]byte) {}

func (dir directory) ReadTiles(tiles []tlog.Tile) (data [][]byte, err error) {
	for _, tile := range tiles {
		data = append(data, dir.tile(tile))
	}
	return data, nil
}

// C2SP's paths differ from Go's: they omit the height, and call the data tiles "entries".
func (dir directory) tile(tile tlog.Tile) []byte {
	return []byte(read(string(dir), strings.NewReplacer("tile/8/data", "tile/entries", "tile/8", "tile").Replace(tile.Path())))
}

func (dir directory) entries(size int64) (entries [][]byte) {
	for _, tile := range tlog.NewTiles(tileHeight, 0, size) {
		if tile.L != 0 || !isCurrent(tile, size) {
			continue
		}
		tile.L = -1
		for bundle := dir.tile(tile); len(bundle) > 0; {
			end := 2 + int(binary.BigEndian.Uint16(bundle))
			entries, bundle = append(entries, bundle[2:end]), bundle[end:]
		}
	}
	return entries
}

// Older releases of tlog.NewTiles list every narrower partial tile too.
func isCurrent(tile tlog.Tile, size int64) bool {
	return tile.W == 1<<tileHeight || tile.N<<tileHeight+int64(tile.W) == size>>(tileHeight*tile.L)
}

// Rebuilds the tree from the entries, and compares it with the records, the checkpoint and every tile.
func verifyLedger(dir directory, tree tlog.Tree) {
	var records []string
	for _, path := range must(filepath.Glob(filepath.Join(string(dir), "records", "*.jsonl"))) {
		records = append(records, lines(read(path))...)
	}
	entries := dir.entries(tree.N)
	require(int64(len(records)) == tree.N && len(entries) == len(records), "wrong number of records or entries")
	var stored []tlog.Hash
	rebuilt := tlog.HashReaderFunc(func(indexes []int64) (hashes []tlog.Hash, err error) {
		for _, index := range indexes {
			hashes = append(hashes, stored[index])
		}
		return hashes, nil
	})
	for index, entry := range entries {
		stored = append(stored, must(tlog.StoredHashes(int64(index), entry, rebuilt))...)
	}
	require(must(tlog.TreeHash(tree.N, rebuilt)) == tree.Hash, "the entries have another root")
	for _, tile := range tlog.NewTiles(tileHeight, 0, tree.N) {
		require(!isCurrent(tile, tree.N) || bytes.Equal(dir.tile(tile), must(tlog.ReadTileData(tile, rebuilt))), "wrong tile", tile.Path())
	}
	verifyRecords(records, entries)
}

// Goes backwards, because an erase record follows the records that it lists.
func verifyRecords(records []string, entries [][]byte) {
	erased := map[string]bool{}
	for index := len(records) - 1; index >= 0; index-- {
		if records[index] == "null" {
			require(erased[strconv.Itoa(index)], "no erasure lists record", index)
			continue
		}
		require(bytes.Equal(entryOf([]byte(records[index])), entries[index]), "wrong record", index)
		var erasure struct{ Indexes []json.Number }
		check(json.Unmarshal([]byte(records[index]), &erasure))
		for _, listed := range erasure.Indexes {
			erased[listed.String()] = true
		}
	}
}

func verifyInclusion(key, text string) []byte {
	head, checkpoint, _ := strings.Cut(text, "\n\n")
	fields, tree := lines(head), openCheckpoint(key, checkpoint)
	var extra string
	var index int64
	must(fmt.Sscanf(head, "c2sp.org/tlog-proof@v1\nextra %s\nindex %d", &extra, &index))
	var proof tlog.RecordProof
	for _, field := range fields[3:] {
		proof = append(proof, must(tlog.ParseHash(field)))
	}
	record := must(base64.StdEncoding.DecodeString(extra))
	check(tlog.CheckRecord(proof, tree.N, tree.Hash, index, tlog.RecordHash(entryOf(record))))
	return record
}

func main() {
	key, path := strings.TrimSpace(read(os.Args[1])), os.Args[3]
	switch os.Args[2] {
	case "ledger":
		tree := openCheckpoint(key, read(path, "checkpoint"))
		verifyLedger(directory(path), tree)
		fmt.Println(tree.N)
	case "consistency":
		tree, older := openCheckpoint(key, read(path, "checkpoint")), openCheckpoint(key, read(os.Args[4]))
		proof := must(tlog.ProveTree(tree.N, older.N, tlog.TileHashReader(tree, directory(path))))
		check(tlog.CheckTree(proof, tree.N, tree.Hash, older.N, older.Hash))
		fmt.Println(len(proof))
	case "inclusion":
		fmt.Printf("%s\n", verifyInclusion(key, read(path)))
	case "sign":
		fmt.Printf("%s", must(note.Sign(&note.Note{Text: path}, must(note.NewSigner(key)))))
	default:
		require(false, "unknown command", os.Args[2])
	}
}
