package checkpoints

import (
	"crypto/sha256"
	"encoding/hex"
	"io"
	"os"
)

// The program's process hashes its data files, in usercode/filehashes.py, because a worker must
// not read a path on a program's behalf. This file computes the same hashes for a command that
// compares a user's own files without loading the program.

// DataFile.Blocks covers sampledBlocks blocks of blockSize bytes, spread evenly from the first byte
// of the file to its last. A file that is no longer than these is covered whole.
const (
	sampledBlocks = 64
	blockSize     = 4096
)

// IsSampled tells whether the file's hashes leave out some of its bytes.
func (f DataFile) IsSampled() bool { return f.Whole == "" && f.Size > sampledBlocks*blockSize }

// DescribeOnDisk returns the file as this machine has it now, with the hashes that f has. It
// returns false if the file cannot be read.
func (f DataFile) DescribeOnDisk() (now DataFile, ok bool) {
	info, err := os.Stat(f.Path)
	if err != nil || !info.Mode().IsRegular() {
		return now, false
	}
	now = DataFile{Path: f.Path, Size: info.Size(), Modified: info.ModTime().UnixNano()}
	if f.Blocks == "" {
		return now, true
	}
	file, err := os.Open(f.Path)
	if err != nil {
		return now, false
	}
	defer file.Close() // it is only read
	now.Blocks, err = hashContent(sampleBlocks(file, now.Size))
	if err == nil && f.Whole != "" && f.Size == now.Size {
		now.Whole, err = hashContent(file)
	}
	return now, err == nil
}

// DescribeDataFiles returns the recorded files that this machine can read, as they are now.
func DescribeDataFiles(recorded []DataFile) (present []DataFile) {
	for _, f := range recorded {
		if now, ok := f.DescribeOnDisk(); ok {
			present = append(present, now)
		}
	}
	return present
}

func sampleBlocks(file io.ReaderAt, size int64) io.Reader {
	if size <= sampledBlocks*blockSize {
		return io.NewSectionReader(file, 0, size)
	}
	blocks := make([]io.Reader, sampledBlocks)
	for i := range blocks {
		blocks[i] = io.NewSectionReader(file, (size-blockSize)*int64(i)/(sampledBlocks-1), blockSize)
	}
	return io.MultiReader(blocks...)
}

// hashContent returns the first half of a SHA-256.
func hashContent(content io.Reader) (string, error) {
	sum := sha256.New()
	_, err := io.Copy(sum, content)
	return hex.EncodeToString(sum.Sum(nil)[:sha256.Size/2]), err
}
