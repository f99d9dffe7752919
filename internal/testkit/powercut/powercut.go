// Package powercut shows tests which files survive a power cut. It mounts an ext4 file system from
// an image. The image holds only the data that the kernel has written to the disk, so a copy of the
// image is the disk after a power cut.
package powercut

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
)

// Disk is a file system that is mounted for one test.
type Disk struct {
	Dir   string // the mount point, which is empty at first except for lost+found
	image string
}

// fileSystems has the size and the mount options of each kind of disk.
var fileSystems = map[string]struct {
	size    int64
	options string
}{
	// Without these options, the kernel writes renamed files automatically, and all data every 5
	// seconds.
	"ext4":  {256 << 20, "noauto_da_alloc,commit=900"},
	"xfs":   {300 << 20, "defaults"},
	"btrfs": {256 << 20, "defaults"},
}

// NewDisk mounts a new ext4 file system. It skips the test if this process may not mount one.
func NewDisk(t *testing.T) *Disk {
	t.Helper()
	return NewDiskOf(t, "ext4")
}

// NewDiskOf is NewDisk for "ext4", "xfs" or "btrfs". Only ext4 supports Cut.
func NewDiskOf(t *testing.T, kind string) *Disk {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("mounting a file system needs root")
	}
	d := &Disk{image: filepath.Join(t.TempDir(), "disk.img")}
	f, err := os.Create(d.image)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := f.Truncate(fileSystems[kind].size); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("mkfs."+kind, "-q", d.image).CombinedOutput(); err != nil {
		t.Skipf("no %s file system can be made here: %v: %s", kind, err, out)
	}
	d.Dir = mountImage(t, d.image, fileSystems[kind].options)
	return d
}

// Cut returns a directory with the files that would survive a power cut at this moment.
func (d *Disk) Cut(t *testing.T) string {
	t.Helper()
	image := filepath.Join(t.TempDir(), "after.img")
	if out, err := exec.Command("cp", "--sparse=always", d.image, image).CombinedOutput(); err != nil {
		t.Fatalf("copy the image: %v: %s", err, out)
	}
	return mountImage(t, image, "errors=remount-ro")
}

// MakeReadOnly mounts the file system again without write access, as the kernel does after an
// error of the disk.
func (d *Disk) MakeReadOnly(t *testing.T) {
	t.Helper()
	if out, err := exec.Command("mount", "-o", "remount,ro", d.Dir).CombinedOutput(); err != nil {
		t.Fatalf("mount read-only: %v: %s", err, out)
	}
}

// Fill takes all free space, and returns a function that frees it.
func (d *Disk) Fill(t *testing.T) (free func()) {
	t.Helper()
	f, err := os.Create(filepath.Join(d.Dir, "ballast"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var size int64
	for part := int64(64 << 20); part > 0; part /= 2 {
		for syscall.Fallocate(int(f.Fd()), 0, size, part) == nil {
			size += part
		}
	}
	return func() {
		if err := os.Remove(f.Name()); err != nil {
			t.Fatal(err)
		}
		syscall.Sync() // the space is free once the journal has the removal
	}
}

// mountImage mounts an image until the test ends.
func mountImage(t *testing.T, image, options string) string {
	t.Helper()
	dir := t.TempDir()
	if out, err := exec.Command("mount", "-o", "loop,"+options, image, dir).CombinedOutput(); err != nil {
		t.Skipf("no image can be mounted here: %v: %s", err, out)
	}
	t.Cleanup(func() {
		if out, err := exec.Command("umount", dir).CombinedOutput(); err != nil {
			t.Errorf("umount: %v: %s", err, out)
		}
	})
	return dir
}
