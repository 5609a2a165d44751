package takeover

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// FirstID is the lowest host ID of an unprivileged container's root.
const FirstID = 1000000

// confirmed is c without the changes of its files that its node has not confirmed.
func confirmed(c cluster.Container) cluster.Container {
	if c.RevertAttachments(); c.DiskBefore != nil {
		c.Spec, c.DiskBefore = c.Spec.WithDisk(*c.DiskBefore), nil
	}
	return c
}

// Check refuses a node's record that the masters would not have written.
func Check(rec cluster.Container) error {
	if ids := rec.IDBase; rec.Spec.Privileged != (ids == 0) || ids != 0 && (ids < FirstID || (ids-FirstID)%cluster.IDRange != 0) {
		return fmt.Errorf("its range of IDs begins at %d", ids)
	}
	if len(rec.Snapshots) > cluster.MaxSnapshots {
		return fmt.Errorf("it has %d snapshots", len(rec.Snapshots))
	}
	err := cmp.Or(rec.Spec.Validate(), confirmed(rec).Spec.Validate())
	for _, s := range rec.Snapshots {
		err = cmp.Or(err, cluster.ValidateSnapshot(s.Name, s.Description))
	}
	return err
}

// MoreAccess names what of its host a node's record gives the container, and the masters' record c does not. Only an admin may grant that.
func MoreAccess(c, rec cluster.Container) string {
	var more []string
	if rec.Spec.Privileged != c.Spec.Privileged {
		more = append(more, fmt.Sprintf("--privileged=%t", rec.Spec.Privileged))
	}
	granted := confirmed(c).Spec
	for _, s := range []cluster.Spec{rec.Spec, confirmed(rec).Spec} {
		for _, b := range s.Binds {
			if !slices.Contains(c.Spec.Binds, b) && !slices.Contains(granted.Binds, b) {
				more = append(more, fmt.Sprintf("a bind mount of %.80q", b.Source))
			}
		}
		for _, d := range s.HostDevices() {
			if !slices.Contains(c.Spec.Devices, d) && !slices.Contains(granted.Devices, d) {
				more = append(more, fmt.Sprintf("the device %.80q", d))
			}
		}
	}
	slices.Sort(more)
	return strings.Join(slices.Compact(more), ", ")
}

// TakeFiles gives c all that describes the files of the copy whose record is rec, and its security groups if that is the newer record.
func TakeFiles(c *cluster.Container, rec cluster.Container) error {
	if err := Check(rec); err != nil {
		return fmt.Errorf("its node's record is not valid: %w", err)
	}
	if rec.Spec.Privileged != c.Spec.Privileged {
		return errors.New("its node has another container with this CTID, and only one of the two is privileged")
	}
	s := c.Spec.WithDisk(rec.Spec.Disk())
	s.Template, s.Storage, s.Volumes = rec.Spec.Template, rec.Spec.Storage, slices.Clone(rec.Spec.Volumes)
	if groups := rec.Spec.Net.SecurityGroups; rec.SpecGen > c.SpecGen || rec.SpecGen == c.SpecGen && len(groups) > 0 {
		s.Net.SecurityGroups = slices.Clone(groups)
	}
	c.Spec, c.SpecGen, c.Digest, c.IDBase = s, max(c.SpecGen, rec.SpecGen)+1, rec.Digest, rec.IDBase
	c.DiskBefore, c.AttachmentsBefore, c.Snapshots, c.Suspended = nil, nil, rec.Snapshots, rec.Suspended
	knowsMore := rec.Task.ID == c.Task.ID && !rec.Task.Open && EndUnknown(c.Task)
	if rec.Task.ID > c.Task.ID || knowsMore { // later snapshots need higher IDs
		if c.Task = rec.Task; c.Task.Open {
			c.CloseTask(cluster.TaskResult{Error: "its end is not known", Diagnostic: cluster.Diagnose(cluster.CodeSuperseded, cluster.ContainerRef(c.CTID))}, c.Task.Began)
		}
	}
	return nil
}

// EndUnknown tells whether t was closed without its node's result, as by a restore of the records. It may have succeeded.
func EndUnknown(t cluster.Task) bool { return t.Diagnostic.Code == cluster.CodeSuperseded }

// takeOlderFiles is TakeFiles for a copy that the container has left behind: its volumes keep today's mount points, those that it lacks stay in the
// spec, and those that only it has are detached.
func takeOlderFiles(c *cluster.Container, cp Copy) (notes []string, err error) {
	today := c.Spec
	if cp.Record != nil {
		if err := TakeFiles(c, confirmed(*cp.Record)); err != nil {
			return nil, err
		}
	}
	then := c.Spec
	c.Spec.Volumes = nil
	for _, name := range cp.Volumes {
		v, described := then.Volume(name)
		now, still := today.Volume(name)
		if !described && !still {
			notes = append(notes, "its volume "+name+" is in no record; 'set --volume' adds it")
			continue
		}
		if v = cmp.Or(v, now); !still {
			notes = append(notes, "its volume "+name+" comes back, detached")
		}
		v.MountPoint = now.MountPoint
		c.Spec.Volumes = append(c.Spec.Volumes, v)
	}
	if len(cp.Missing) > 0 && cp.Role != cluster.HeldAsReplica { // a replica's promotion makes them
		c.AttachmentsBefore = new(c.Spec.Attachments())
	}
	for _, name := range cp.Missing {
		v, _ := today.Volume(name)
		c.Spec = c.Spec.WithVolume(v)
	}
	if s := &c.Spec; today.Storage != s.Storage {
		notes = append(notes, "it is on the storage "+cmp.Or(s.Storage, cluster.StorageLocal)+" again")
	}
	if s := &c.Spec; s.Validate() != nil && (s.HA || s.Replica != "") {
		s.HA, s.Replica, s.MaxDataLoss, s.ReplicaInterval = false, "", 0, 0
		notes = append(notes, "--ha and --replica do not fit its storage, and are switched off")
	}
	c.SpecGen++
	return notes, c.Spec.Validate()
}

// TakeGiven returns to c, detached, the volumes that it has given away and that its promoted replica still has.
func TakeGiven(c *cluster.Container, has []string) (notes []string) {
	for _, g := range c.Given {
		if _, again := c.Spec.Volume(g.Volume.Name); !again && slices.Contains(has, g.Volume.Name) {
			c.Spec = c.Spec.WithVolume(g.Volume)
			c.SpecGen++
			notes = append(notes, fmt.Sprintf("the volume %s comes back, detached, as it was before its move to container %s", g.Volume.Name, g.To))
		}
	}
	c.Given = nil
	return notes
}

// TakeOrigin gives c the template of the root that it goes on from, which is as of at. o is zero if its node does not tell.
func TakeOrigin(c *cluster.Container, o cluster.Origin, at time.Time) (notes []string) {
	if cluster.ValidateTemplateName(o.Template) != nil || len(o.Digest) > 64 || strings.Trim(o.Digest, "0123456789abcdef") != "" {
		return BeforeRebuild(*c, at)
	}
	if o.Template == c.Spec.Template && (o.Digest == c.Digest || o.Digest == "" || c.Digest == "") {
		return nil
	}
	c.Spec.Template, c.Digest = o.Template, o.Digest
	c.SpecGen++
	return []string{"it has its earlier root again, from the template " + o.Template}
}

// BeforeRebuild warns of a copy as of at if c's root may have got another template since.
func BeforeRebuild(c cluster.Container, at time.Time) (notes []string) {
	restored := c.Task.Kind == cluster.TaskRestoreSnapshot && c.Task.Ended.After(at)
	if slices.ContainsFunc(c.Snapshots, func(s cluster.Snapshot) bool { return s.Origin.Template != "" && (restored || s.Created.After(at)) }) {
		return []string{"its root may be from before a rebuild, and not of the template " + c.Spec.Template}
	}
	return nil
}

// Instant is the time of a copy of that age; zero if that is not known.
func Instant(age time.Duration, now time.Time) time.Time {
	if age < 0 {
		return time.Time{}
	}
	return now.Add(-age)
}

// AboveAll is an epoch above e and above all that any masters have given so far. Restored records cannot tell which those are: the same
// snapshot may have been restored before.
func AboveAll(e cluster.Epoch, now time.Time) cluster.Epoch {
	return max(e+1, cluster.Epoch(max(now.UnixMicro(), 0)))
}

// Replaces tells whether a node's record is of another container with c's CTID.
func Replaces(c, rec cluster.Container) bool { return !rec.Created.Equal(c.Created) }

// Foreign says so of a copy.
func Foreign(c, rec cluster.Container) string {
	text := fmt.Sprintf("it is of another container with this CTID, %.80q", rec.Name)
	if c.Adopt || c.Untraced {
		text += fmt.Sprintf("; 'adopt %s' takes the newer in this one's place", c.CTID)
	}
	return text
}
