package cluster

import (
	"slices"
	"time"
)

// Topic is a kind of [Notification].
type Topic string

// The topics.
const (
	TopicBackupFailed     Topic = "backup-failed"
	TopicFailover         Topic = "failover"
	TopicReplicaStale     Topic = "replica-stale"
	TopicMaintenanceEnded Topic = "maintenance-ended"
	TopicNodeOffline      Topic = "node-offline"
	TopicCrash            Topic = "crash"
	TopicContainerDown    Topic = "container-down"
	TopicTest             Topic = "test" // sent only on request
)

// Topics lists those that a target can choose.
func Topics() []Topic {
	return []Topic{TopicBackupFailed, TopicFailover, TopicReplicaStale, TopicMaintenanceEnded, TopicNodeOffline, TopicCrash, TopicContainerDown, TopicUnhealthy}
}

// Subscribed lists what the target is told. One that was given no topics gets those of later releases too.
func (t NotifyTarget) Subscribed() []Topic {
	lacks := func(topic Topic) bool { return !slices.Contains(t.Topics, topic) }
	if t.Chosen || slices.ContainsFunc([]Topic{TopicBackupFailed, TopicFailover, TopicReplicaStale, TopicMaintenanceEnded}, lacks) { // all of format 5
		return t.Topics
	}
	return Topics()
}

// MaxNotifyTargets is how many targets a cluster may have.
const MaxNotifyTargets = 16

// NotifyTarget is a webhook or a list of mail addresses. Store format 5.
type NotifyTarget struct {
	Name   string    `json:"name"`
	Topics []Topic   `json:"topics"`
	Since  time.Time `json:"since"` // it is told nothing earlier
	// Chosen: its topics were named, so it gets no others. Store format 6.
	Chosen bool `json:"chosen,omitempty"`

	Webhook string       `json:"webhook,omitempty"` // the scheme and host of its URL; empty: it gets mail
	Mail    MailSettings `json:"mail,omitzero"`
	// Sealed has the URL, the headers and the password, under the masters' key. No answer contains it.
	Sealed string `json:"sealed,omitempty"`

	LastSuccess time.Time `json:"last_success,omitzero"`
	LastError   string    `json:"last_error,omitempty"` // of the latest attempt
	Pending     int       `json:"pending,omitempty"`    // only in answers
}

// MailSettings say how mail is sent.
type MailSettings struct {
	Server string   `json:"server"` // HOST:PORT
	TLS    string   `json:"tls"`    // starttls, tls or none
	User   string   `json:"user,omitempty"`
	From   string   `json:"from"`
	To     []string `json:"to"`
}

// Clone returns a deep copy.
func (t NotifyTarget) Clone() NotifyTarget {
	t.Topics, t.Mail.To = slices.Clone(t.Topics), slices.Clone(t.Mail.To)
	return t
}

// ValidateNotifyTarget checks the name of a target.
func ValidateNotifyTarget(name string) error { return validateWord("target", name, "ops") }

// Notification is something that operators are told.
type Notification struct {
	Topic  Topic     `json:"topic"`
	Object string    `json:"object"` // KIND/ID
	Time   time.Time `json:"time"`
	Title  string    `json:"title"` // has no text of users or containers, only validated names
	Detail string    `json:"detail,omitempty"`
}

// Delivery is the latest notification of one topic and object, for one target. Store format 5.
type Delivery struct {
	Target string `json:"target"`
	Notification
	Queued time.Time `json:"queued"`
	Done   bool      `json:"done,omitempty"` // sent, or given up
	Over   bool      `json:"over,omitempty"` // done, and its cause has ended
}

// ID is the key of the record.
func (d Delivery) ID() string { return d.Target + "/" + string(d.Topic) + "/" + d.Object }
