package restic

import (
	"cmp"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// What a list of backups shows is kept in restic's tags, as KEY=VALUE. The archive stays one that earlier releases read.

const (
	tagTime = "20060102T150405.000Z"
	tagPort = "%s %s %s %d"
)

// tagsOf describes the backup that c's task makes.
func tagsOf(c cluster.Container) (tags []string) {
	add := func(key, value string) {
		if value != "" { // restic splits at commas, and trims spaces
			tags = append(tags, key+"="+strings.NewReplacer("%2F", "/", "%2A", "*", "%40", "@").Replace(url.QueryEscape(value)))
		}
	}
	add("name", c.Name)
	if !c.Task.Began.IsZero() {
		add("taken", c.Task.Began.UTC().Format(tagTime))
	}
	add("task", strconv.FormatUint(c.Task.ID, 10))
	volumes := c.Spec.BackedUpVolumes()
	add("volumes", strconv.Itoa(len(volumes)))
	for _, name := range volumes {
		add("volume", name)
	}
	for _, p := range c.Task.Exclude.List() {
		add("excluded", p)
	}
	if ports := c.Task.Ports; ports != nil {
		add("ports", strconv.Itoa(len(*ports)))
		for _, p := range *ports {
			add("port", fmt.Sprintf(tagPort, p.Network, p.Protocol, p.To(c).Ports(), p.TargetPort))
		}
	}
	b := c.Backups
	if b.Skipped {
		add("skipped", "yes")
	}
	add("schedule", b.Schedule)
	add("repository", b.Repository)
	add("policy", b.Policy)
	if !b.Set.IsZero() {
		add("set", b.Set.UTC().Format(tagTime))
	}
	for _, p := range b.Exclude.List() {
		add("exclude", p)
	}
	for _, flag := range b.Keep.Flags() {
		tags = append(tags, strings.TrimPrefix(flag, "--"))
	}
	return tags
}

// snapshot is an entry of `restic snapshots --json`.
type snapshot struct {
	ID, Hostname string
	Time         time.Time
	Tags         []string
}

// backup reports false for what no agent has made.
func (s snapshot) backup() (b cluster.StoredBackup, ok bool) {
	tags, _ := url.ParseQuery(strings.Join(s.Tags, "&")) // it passes over the operator's own tags that it cannot read
	b.ID, b.CTID, b.Taken = s.ID, strings.TrimPrefix(s.Hostname, "ct"), s.Time.UTC()
	if taken, err := time.Parse(tagTime, tags.Get("taken")); err == nil {
		b.Taken = taken
	}
	b.Name, b.Excluded = tags.Get("name"), tags["excluded"]
	if task, err := strconv.ParseUint(tags.Get("task"), 10, 64); err == nil {
		b.Task = task
	}
	if b.VolumesKnown = tags.Get("volumes") == strconv.Itoa(len(tags["volume"])); b.VolumesKnown {
		b.Volumes = tags["volume"]
	}
	keep := func(unit string) uint32 {
		n, _ := strconv.ParseUint(tags.Get("keep-"+unit), 10, 32)
		return uint32(n)
	}
	b.Schedule = cluster.BackupSchedule{Repository: tags.Get("repository"), Schedule: tags.Get("schedule"), Policy: tags.Get("policy"),
		Keep: cluster.Retention{Last: keep("last"), Hourly: keep("hourly"), Daily: keep("daily"), Weekly: keep("weekly"), Monthly: keep("monthly"), Yearly: keep("yearly")}}
	b.Schedule.Exclude, _ = cluster.ParseExclusions(tags["exclude"]) // without them, later backups hold more
	b.Schedule.Set, _ = time.Parse(tagTime, tags.Get("set"))         // zero before format 6
	b.Schedule.Skipped, b.Ports = tags.Get("skipped") == "yes", portsIn(tags)
	var err error
	b.Created, err = time.Parse(tagTime, tags.Get("created"))
	return b, cmp.Or(err, cluster.ValidateCTID(b.CTID), cluster.ValidateBackupID(b.ID)) == nil
}

// portsIn returns nil unless the tags have all of the container's forwards.
func portsIn(tags url.Values) *cluster.Ports {
	all := cluster.Ports{}
	for _, text := range tags["port"] {
		var p cluster.Port
		var ports string
		_, err := fmt.Sscanf(text, tagPort, &p.Network, &p.Protocol, &ports, &p.TargetPort)
		if err == nil {
			p.Port, p.LastPort, err = cluster.ParsePorts(ports)
		}
		if err == nil && p.Validate() == nil {
			all = append(all, p)
		}
	}
	if tags.Get("ports") != strconv.Itoa(len(all)) || len(all) > cluster.MaxForwards {
		return nil
	}
	return &all
}
