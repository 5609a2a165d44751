package storage

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Loop devices from firstPlanned on are taken only by number: those below firstVolume for roots, the rest for further volumes.
const (
	firstPlanned = 1 << 16
	firstVolume  = 1 << 19
	loopLimit    = 1 << 20 // a minor number has 20 bits
	loopMajor    = 7
)

// plan is what every node gives the image of one volume, so that its files look the same on all. It follows from the container's record.
type plan struct {
	loop int      // the number of its loop device, and so st_dev; 0: any
	seed [16]byte // of the hashes by which ext4 orders a directory, and which are its offsets
}

func planOf(c cluster.Container, v cluster.Volume) plan {
	// The time keeps a guest from working out names whose hashes collide.
	sum := sha256.Sum256(fmt.Appendf(nil, "%s/%s/%d", c.CTID, v.Name, c.Created.UnixNano()))
	p := plan{seed: [16]byte(sum[:16]), loop: firstVolume + int(binary.BigEndian.Uint32(sum[16:])%(loopLimit-firstVolume))}
	if ctid, err := strconv.ParseUint(c.CTID, 10, 64); err == nil && v.IsRoot() {
		p.loop = firstPlanned + int(ctid%(firstVolume-firstPlanned))
	}
	return p
}

func (p plan) device() uint64 { return unix.Mkdev(loopMajor, uint32(p.loop)) }

// uuid is the seed as mke2fs takes it.
func (p plan) uuid() string {
	s := p.seed
	return fmt.Sprintf("%x-%x-%x-%x-%x", s[:4], s[4:6], s[6:8], s[8:10], s[10:])
}

// Identity is what programs see of a volume beside its files and their inode numbers.
type Identity struct {
	Device uint64
	// Order is equal for two images in which a name has the same offset in its directory. Other volumes have none.
	Order string
}

// Identity looks at a volume that exists.
func (v Volume) Identity(ctx context.Context) (Identity, error) {
	dir, err := v.Mount(ctx)
	if err != nil {
		return Identity{}, err
	}
	var st unix.Stat_t
	if err := unix.Stat(dir, &st); err != nil {
		return Identity{}, &os.PathError{Op: "stat", Path: dir, Err: err}
	}
	if !v.IsImage() {
		return Identity{Device: st.Dev}, nil
	}
	image, err := os.Open(filepath.Dir(dir) + ".img")
	if err != nil {
		return Identity{}, err
	}
	defer image.Close()
	var hashing [17]byte // s_hash_seed and s_def_hash_version
	_, err = image.ReadAt(hashing[:], superblock+0xec)
	return Identity{st.Dev, hex.EncodeToString(hashing[:])}, err
}

// Planned is the identity that the volume gets as a new image on a node where its loop device is free.
func (v Volume) Planned() Identity {
	const halfMD4 = "01"
	return Identity{v.plan.device(), hex.EncodeToString(v.plan.seed[:]) + halfMD4}
}

// renumberLimit is how long [Volume.Renumber] waits for the last user of an image.
const renumberLimit = time.Second

// Renumber mounts an image that nothing runs in from its planned loop device, if it has another and that is free: after a boot, a conversion or a
// rollback. An image that is in use stays as it is.
func (v Volume) Renumber(ctx context.Context) error {
	if !v.IsImage() {
		return nil
	}
	if is, err := v.Identity(ctx); err != nil || is.Device == v.plan.device() || !loopFree(v.plan.loop) {
		return err
	}
	if err := v.store.images.unmount(ctx, v.Path, renumberLimit); err != nil && !errors.Is(err, errInUse) {
		return err
	}
	_, err := v.Mount(ctx)
	return err
}
