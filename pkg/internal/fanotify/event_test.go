package fanotify

import (
	"encoding/binary"
	"testing"

	"golang.org/x/sys/unix"
)

func FuzzEvents(f *testing.F) {
	f.Add([]byte{})
	event := make([]byte, metadataLen+12+8+8)
	event[0], event[4], event[6] = byte(len(event)), unix.FANOTIFY_METADATA_VERSION, metadataLen
	event[24], event[26], event[36] = unix.FAN_EVENT_INFO_TYPE_FID, 28, 8
	f.Add(event)
	f.Fuzz(func(t *testing.T, b []byte) {
		_ = events(b, func(e Event) {
			if s, err := Parse(e.Info); err == nil && s.Dir == "" && s.File == "" {
				t.Error("an event about nothing")
			}
		})
	})
}

// ZFS has the type of ext4's handles, but its own begin with their length.
func TestInodeOfHandle(t *testing.T) {
	kind := string(binary.NativeEndian.AppendUint32(nil, 1))
	if ino, ok := Handle(kind + string(binary.NativeEndian.AppendUint32(nil, 7)) + "gene").Inode(); ino != 7 || !ok {
		t.Errorf("ext4: %d, %v", ino, ok)
	}
	if ino, ok := Handle(kind + "\x0a\x00" + "\x07\x00\x00\x00\x00\x00" + "gene").Inode(); ok {
		t.Errorf("the file 7 of ZFS is taken for %d", ino)
	}
}
