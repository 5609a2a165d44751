package notify

import (
	"cmp"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// maxSettings is the size of a target's settings, in bytes.
const maxSettings = 16 << 10

// secrets are the content of [cluster.NotifyTarget.Sealed].
type secrets struct {
	URL      string      `json:"url,omitempty"`
	Headers  http.Header `json:"headers,omitempty"`
	Password string      `json:"password,omitempty"`
}

func sealedFor(t cluster.NotifyTarget) string { return "notification target " + t.Name }

func openSecrets(key identity.SealKey, t cluster.NotifyTarget) (s secrets, err error) {
	raw, err := hex.DecodeString(t.Sealed)
	if err == nil {
		raw, err = key.Open(raw, sealedFor(t))
	}
	if err == nil {
		err = json.Unmarshal(raw, &s)
	}
	return s, err
}

// invalid refuses a request without quoting it: any part may be a secret.
func invalid(text string) error { return status.Error(codes.InvalidArgument, text) }

// NewTarget checks a request and seals its secrets.
func NewTarget(key identity.SealKey, r *vzpb.SetNotifyTargetRequest) (t cluster.NotifyTarget, err error) {
	t.Name = r.Name
	for _, name := range r.Topics {
		if !slices.Contains(cluster.Topics(), cluster.Topic(name)) {
			return t, rpcerr.Invalid("topic", name, "unknown", fmt.Sprint("there are ", cluster.Topics()))
		}
	}
	t.Topics = slices.DeleteFunc(cluster.Topics(), func(o cluster.Topic) bool { return len(r.Topics) > 0 && !slices.Contains(r.Topics, string(o)) })
	hidden := secrets{URL: r.Url, Password: r.SmtpPassword}
	isMail := len(r.MailTo) > 0 || r.MailFrom+r.SmtpServer+r.SmtpTls+r.SmtpUser+r.SmtpPassword != ""
	switch {
	case proto.Size(r) > maxSettings:
		err = invalid("the target's settings are larger than 16 KiB; give fewer headers or addresses")
	case isMail == (r.Url != "" || len(r.Headers) > 0):
		err = invalid("a target is a webhook or gets mail; give either a URL, or addresses and a mail server")
	case isMail:
		t.Mail, err = mailSettings(r)
	default:
		t.Webhook, hidden.Headers, err = webhookSettings(r)
	}
	if err := cmp.Or(cluster.ValidateNotifyTarget(t.Name), err); err != nil {
		return t, err
	}
	raw, err := json.Marshal(hidden)
	if err == nil {
		raw, err = key.Seal(raw, sealedFor(t))
		t.Sealed = hex.EncodeToString(raw)
	}
	return t, err
}
