package volume

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/vzcluster/vzcluster/internal/disktest"
)

func TestBareMountPointIsNotInitialized(t *testing.T) {
	marker, bare := filepath.Join(t.TempDir(), "seen", "nfs"), t.TempDir()
	if _, err := OpenMounted(t.TempDir(), "n1", marker); err != nil {
		t.Fatal(err)
	}
	_, err := OpenMounted(bare, "n1", marker)
	if left, _ := os.ReadDir(bare); err == nil || len(left) > 0 {
		t.Fatalf("err = %v, files = %v", err, left)
	}
	if _, err := Open(bare, "n1"); err != nil {
		t.Fatal(err)
	}
	if _, err := OpenMounted(bare, "n1", marker); err != nil {
		t.Errorf("after explicit initialization: %v", err)
	}
}

func TestStorageIsMissedAfterPowerFailure(t *testing.T) {
	data, cut := disktest.Volatile(t)
	marker := filepath.Join(data, "lib", "seen", "nfs")
	if _, err := OpenMounted(t.TempDir(), "n1", marker); err != nil {
		t.Fatal(err)
	}
	cut()
	if _, err := OpenMounted(t.TempDir(), "n1", marker); err == nil {
		t.Error("the bare mount point was initialized")
	}
}

func TestFstab(t *testing.T) {
	dir := t.TempDir()
	for fstab, ok := range map[string]bool{
		"nas:/ct " + dir + "/ nfs defaults 0 0\n": false,
		"#nas:/ct " + dir + " nfs\n":              true,
		"nas:/ct " + dir + "/s nfs\n":             true,
		"/dev/vda / ext4\n\nshort\n":              true,
	} {
		if err := checkFstab(fstab, dir+"/sub"); (err == nil) != ok {
			t.Errorf("%q: %v", fstab, err)
		}
	}
}

func FuzzFstab(f *testing.F) {
	f.Add("proc /proc proc defaults 0 0\n")
	f.Fuzz(func(t *testing.T, fstab string) {
		if err := checkFstab(fstab, "/proc"); err != nil {
			t.Errorf("a mounted path is refused: %v", err)
		}
	})
}
