package netstate

import (
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

// family is one of generic netlink.
type family struct {
	name       string
	id         uint16
	version    byte
	headerSize int
	dumps      []byte // the commands that list something
}

func (f family) header(command byte) []byte {
	return append([]byte{command, f.version, 0, 0}, make([]byte, f.headerSize)...)
}

// families lists those that the container's namespace has.
func families(g *carry.Guest) ([]family, error) {
	type key struct{}
	return carry.Snapshot(g, key{}, func() (all []family, err error) {
		dump, err := g.Dump(unix.NETLINK_GENERIC, unix.GENL_ID_CTRL, family{version: 1}.header(unix.CTRL_CMD_GETFAMILY))
		for _, m := range dump {
			f := family{
				name: m.Attrs.Text(unix.CTRL_ATTR_FAMILY_NAME), id: native.Uint16(m.Attrs.Get(unix.CTRL_ATTR_FAMILY_ID)),
				version: byte(m.Attrs.Uint32(unix.CTRL_ATTR_VERSION)), headerSize: int(m.Attrs.Uint32(unix.CTRL_ATTR_HDRSIZE)),
			}
			for op := range m.Attrs.Get(unix.CTRL_ATTR_OPS).All {
				if op.Value.Uint32(unix.CTRL_ATTR_OP_FLAGS)&unix.GENL_CMD_CAP_DUMP != 0 {
					f.dumps = append(f.dumps, byte(op.Value.Uint32(unix.CTRL_ATTR_OP_ID)))
				}
			}
			all = append(all, f)
		}
		return all, err
	})
}

// named returns a family without commands if the kernel lacks it.
func named(all []family, name string) family {
	if i := slices.IndexFunc(all, func(f family) bool { return f.name == name }); i >= 0 {
		return all[i]
	}
	return family{}
}
