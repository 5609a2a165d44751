package rest

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"reflect"
	"regexp"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/vzcluster/vzcluster/internal/frontend/foreign"
	"github.com/vzcluster/vzcluster/internal/frontend/importer"
	"github.com/vzcluster/vzcluster/internal/frontend/rootfs"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const mediaForm = "multipart/form-data"

// RestoreOptions say how a container differs from the one in its backup.
type RestoreOptions struct {
	As    string       `json:"as"`
	On    string       `json:"on"`
	Start bool         `json:"start"`
	Grant []string     `json:"grant"`
	Spec  cluster.Spec `json:"spec"`
}

// ImportOptions say how a container differs from its original.
type ImportOptions struct {
	As              string            `json:"as"`
	On              string            `json:"on"`
	NoStart         bool              `json:"no_start"`
	DryRun          bool              `json:"dry_run"`
	NewMAC          bool              `json:"new_mac"`
	AllowEmpty      []string          `json:"allow_empty"`
	BridgeMap       map[string]string `json:"bridge_map"`
	Conf            string            `json:"conf"`
	Firewall        string            `json:"firewall"`
	ClusterFirewall string            `json:"cluster_firewall"`
	HostPasswd      string            `json:"host_passwd"`
	HostGroup       string            `json:"host_group"`
	Grant           []string          `json:"grant"`
	Spec            cluster.Spec      `json:"spec"`
}

// Imported is the result of an import, or of restoring a file.
type Imported struct {
	Container    cluster.Container `json:"container"`
	Summary      string            `json:"summary"`
	Warnings     []string          `json:"warnings" nullable:"false"`
	Format       foreign.Format    `json:"format,omitempty"`
	NoEquivalent []foreign.Note    `json:"no_equivalent,omitempty"`
	Blockers     *cluster.Blockers `json:"blockers,omitempty"`
}

var restoreArchive = composite(describeForm[RestoreOptions], func(c *call) (any, error) {
	var o RestoreOptions
	file, given, err := c.readForm(&o)
	if err != nil {
		return nil, err
	}
	options := importer.Options{As: o.As, Grants: o.Grant}
	options.On, options.Start = o.On, o.Start
	if err := override(&options, o.Spec, given); err != nil {
		return nil, err
	}
	if options.Privileged != nil {
		return nil, invalidField("spec.privileged", "spec.privileged: a restored container is as privileged as its original; leave it out")
	}
	return c.runImporter(options, func(ctx context.Context, m *importer.Importer) (importer.Result, error) {
		return m.Restore(ctx, "file", file, 0)
	})
})

var importArchive = composite(describeForm[ImportOptions], func(c *call) (any, error) {
	var o ImportOptions
	file, given, err := c.readForm(&o)
	if err != nil {
		return nil, err
	}
	options := importer.Options{As: o.As, Stopped: o.NoStart, DryRun: o.DryRun, NewMAC: o.NewMAC, AllowEmpty: o.AllowEmpty, Networks: o.BridgeMap, Grants: o.Grant}
	options.On = o.On
	if err := override(&options, o.Spec, given); err != nil {
		return nil, err
	}
	text := func(s string) []byte { return append([]byte(nil), s...) } // nil if it is empty
	conf := text(o.Conf)
	options.Firewall = foreign.FirewallFiles{Guest: text(o.Firewall), Cluster: text(o.ClusterFirewall)}
	name := cmp.Or(file.FileName(), "file") // that of a vzdump archive has the CTID
	return c.withRoot(file, rootfs.Options{Limit: cluster.MaxBytes, Passwd: o.HostPasswd, Group: o.HostGroup}, func(root *rootfs.Root) (any, error) {
		return c.runImporter(options, func(ctx context.Context, m *importer.Importer) (importer.Result, error) {
			return m.ImportAny(ctx, root, name, conf)
		})
	})
})

func describeForm[Options any](s *schemas, r *route, op *huma.Operation) {
	r.body = s.in.Schema(reflect.TypeFor[Options](), true, "")
	form := &huma.Schema{Type: huma.TypeObject, Required: []string{"file"}, Properties: map[string]*huma.Schema{
		"options": {Ref: r.body.Ref, Description: "JSON. It must come before the file."},
		"file":    {Type: huma.TypeString, Format: "binary", Description: "The archive. It must be the last part."}}}
	op.Parameters = append(op.Parameters, keyParam())
	op.RequestBody = &huma.RequestBody{Required: true, Content: content(mediaForm, form)}
	jsonAnswer[Imported](s, r, op)
}

// readForm decodes the part `options`, and returns the part `file` and the fields that the options' spec names.
func (c *call) readForm(options any) (file *formFile, given []string, err error) {
	const form = "send multipart/form-data with the part `options`, if any, and then the part `file`"
	if _, err := c.query(); err != nil {
		return nil, nil, err
	}
	media, params, _ := mime.ParseMediaType(c.req.Header.Get("Content-Type")) // what is not valid has no boundary
	if media != mediaForm || params["boundary"] == "" {
		return nil, nil, invalid("Content-Type: not a form; " + form)
	}
	body := c.longBody()
	parts := multipart.NewReader(body, params["boundary"])
	part, err := parts.NextPart()
	if err == nil && part.FormName() == "options" {
		if given, err = c.readOptions(part, options); err != nil {
			return nil, nil, err
		}
		part, err = parts.NextPart()
	}
	if err != nil || part.FormName() != "file" {
		return nil, nil, invalid("file: missing; " + form)
	}
	return &formFile{Part: part, rest: parts, body: body}, given, nil
}

func (c *call) readOptions(part io.Reader, options any) (given []string, err error) {
	text, err := io.ReadAll(io.LimitReader(part, maxBody+1))
	if err != nil || len(text) > maxBody {
		return nil, invalid("options: incomplete, or larger than %d bytes", maxBody)
	}
	c.sent = text
	var members object
	if err := cmp.Or(decodeBody(text, c.server.def.inputs, c.route.body, options), decodeBody(text, c.server.def.inputs, c.route.body, &members)); err != nil {
		return nil, err
	}
	return pathsIn("", members["spec"]), nil
}

// formFile is the last part of a form. It ends with an error if another one follows: those options would be ignored.
type formFile struct {
	*multipart.Part
	rest *multipart.Reader
	body io.Reader
	end  error
}

func (f *formFile) Read(p []byte) (n int, err error) {
	if f.end == nil {
		if n, f.end = f.Part.Read(p); f.end == io.EOF {
			if _, err := f.rest.NextPart(); err != io.EOF {
				f.end = errors.New("the form goes on after the file; send the options first")
			}
			_, _ = io.CopyN(io.Discard, f.body, 4096) // only after its end does the server notice that a client leaves
		}
	}
	if n > 0 {
		return n, nil
	}
	return 0, f.end
}

// override has the given fields of spec replace the original's.
func override(o *importer.Options, spec cluster.Spec, given []string) error {
	o.Spec = spec
	o.Spec.Net = spec.Net.WithPrefixLengths()
	for _, field := range given {
		switch field {
		case "privileged":
			o.Privileged = &spec.Privileged
		case "storage":
			o.Storage = cmp.Or(spec.Storage, "none")
		case "template", "net.mac":
			return invalidField("spec."+field, "spec.%s: that of the original stays; leave it out", field)
		case cluster.FieldAddresses:
			o.Add, o.Fields = o.Spec.Net.Addresses, append(o.Fields, field)
		case cluster.FieldNetwork:
			o.Fields = append(o.Fields, field, cluster.FieldBridge) // it replaces the original's bridge
		default:
			o.Fields = append(o.Fields, field)
		}
	}
	if o.Spec.Net.Name == cluster.DefaultNetwork {
		o.Spec.Net.Name = ""
	}
	return nil
}

// asOptions names the options where the importer's texts name the command line's flags.
var asOptions = strings.NewReplacer("--as CTID or --as NAME", "`as`", "--as CTID", "`as`", "--as", "`as`", "--conf", "`conf`", "--new-mac", "`new_mac`",
	"--host-passwd", "`host_passwd`", "--host-group", "`host_group`", "--allow-empty", "`allow_empty`", "--bridge-map", "`bridge_map`", "--privileged=false", "`spec.privileged` false",
	"--firewall", "`firewall`", "--cluster-firewall", "`cluster_firewall`", "--security-group", "`spec.net.security_groups`", "--ipadd auto", "the address `auto`", "--network lan", "`spec.net.network` lan")

// addressFlagsRE finds the flags that give one interface its addresses.
var addressFlagsRE = regexp.MustCompile(`--netif eth[0-9](,\w+=[\w.:/-]*\w)+|--ipadd [0-9a-f.:]+[.:][0-9a-f/]+( --ipadd [\w.:/]*\w)*`)

// addressesAsJSON writes such flags in a text as the members of a spec.
func addressesAsJSON(text string) string {
	return addressFlagsRE.ReplaceAllStringFunc(text, func(flags string) string {
		value, further := strings.CutPrefix(flags, "--netif ")
		if !further {
			list, _ := json.Marshal(strings.Fields(strings.ReplaceAll(flags, "--ipadd", ""))) // they are strings
			return "`spec.net.addresses` " + string(list)
		}
		f, err := cluster.ParseInterface(value)
		if err != nil {
			return flags
		}
		entry, _ := json.Marshal(f) // it has only strings
		return "`spec.net.interfaces` with all from eth1 on, among them " + string(entry)
	})
}

func (c *call) runImporter(o importer.Options, run func(context.Context, *importer.Importer) (importer.Result, error)) (any, error) {
	out := Imported{Warnings: []string{}}
	r, err := run(client.WithKey(c.ctx, c.opKey()), &importer.Importer{Options: o, Client: c.server.cfg.Client, Warn: func(format string, args ...any) {
		out.Warnings = append(out.Warnings, asOptions.Replace(fmt.Sprintf(format, args...)))
	}})
	if err != nil {
		p := problemOf(err)
		if p.Diagnostic.Code != cluster.CodeNotGranted { // that has paths, and is reworded by explain
			p.Detail = asOptions.Replace(addressesAsJSON(p.Detail))
		}
		return nil, p
	}
	for i, n := range r.NoEquivalent {
		r.NoEquivalent[i].Reason = asOptions.Replace(n.Reason)
	}
	if r.CheckError != nil {
		out.Warnings = append(out.Warnings, "not checked for live migration: "+r.CheckError.Error())
	}
	out.Container, out.Summary, out.Format, out.NoEquivalent, out.Blockers = r.Container, r.Summary, r.Format, r.NoEquivalent, r.Blockers
	return out, nil
}
