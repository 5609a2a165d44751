package criu

import (
	"encoding/binary"
	"fmt"
	"os"

	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/quick"
)

// In which cgroups a restored container lives its host decides: its CRIU is born there. CRIU writes down all the same where every thread was, and when it restores
// starts a process that moves threads there. So images are restored without a word about it, which is faster, too.

// CgroupImage is the name of the image that describes cgroups.
const CgroupImage = "cgroup.img"

const imageCgroup = 0x59383330

// WriteNoCgroups writes a CgroupImage without any cgroup.
func WriteNoCgroups(path string) error {
	b := binary.LittleEndian.AppendUint32(nil, imageCommon)
	return os.WriteFile(path, binary.LittleEndian.AppendUint32(b, imageCgroup), 0o644) // CRIU reads it as the container's own user, too
}

// CopyThread copies the image of a thread that is not the first of its process, without its cgroups.
func CopyThread(from, to string) error {
	return quick.Read(from, func(b []byte) error {
		const header = 12 // two magic words and the length of the one message
		if len(b) < header || binary.LittleEndian.Uint32(b) != imageCommon {
			return fmt.Errorf("%s: not an image", from)
		}
		b, err := criuimg.Without(b, criuimg.ThreadCgroups)
		if err != nil {
			return fmt.Errorf("%s: %w", from, err)
		}
		return quick.WriteFile(to, b, 0o644)
	})
}
