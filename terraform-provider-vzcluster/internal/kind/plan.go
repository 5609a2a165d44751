package kind

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"

	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"

	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/object"
)

// Changes has the objects that this run has planned to change so far. OpenTofu shows a provider one resource at a time, after those that it
// refers to. What is missing here may therefore still change.
type Changes struct{ written, deleted sync.Map }

// Writes tells whether the plan creates or updates an object.
func (c *Changes) Writes(kind, id string) bool { _, ok := c.written.Load(kind + "/" + id); return ok }

// Deletes tells whether it destroys or replaces one.
func (c *Changes) Deletes(kind, id string) bool { _, ok := c.deleted.Load(kind + "/" + id); return ok }

// priorKey names the prior object in a plan's private state. A replacement is planned twice: as an update, and then as a creation that gets
// the private state of the first. With -replace, nothing else shows that it is one.
const priorKey = "prior"

// stuckAdvice is needed since OpenTofu also plans the configuration before it destroys or replaces, and does not tell the provider why.
const stuckAdvice = "To destroy without correcting this, run 'tofu destroy -refresh=false'."

func (r *adapter) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	k, diags := r.kind, &resp.Diagnostics
	config, prior, c := decode(req.Config.Raw, diags), decode(req.State.Raw, diags), r.call(ctx, req.Private, diags)
	if diags.HasError() {
		return
	}
	if req.Plan.Raw.IsNull() {
		report(diags, "Cannot destroy the "+k.title(), k.planDelete(ctx, c, prior))
		return
	}
	var note []byte
	if prior != nil {
		note, _ = json.Marshal(object.Object{"id": prior["id"], "created": prior["created"]}) // of strings
	} else if old, _ := req.Private.GetKey(ctx, priorKey); len(old) > 0 {
		report(diags, "Damaged plan", json.Unmarshal(old, &c.Replaced))
	}
	diags.Append(resp.Private.SetKey(ctx, priorKey, note)...)
	planned, replace := k.Propose(config, prior)
	for _, name := range replace {
		resp.RequiresReplace.Append(path.Root(name))
	}
	from, to := prior, planned
	if replace != nil { // OpenTofu shows only the errors of the second plan, so its warnings are found here
		c.Replaced, from = prior, nil
		to, _ = k.Propose(config, nil)
	}
	if c.Replaced != nil {
		report(diags, "Cannot replace the "+k.title(), k.planDelete(ctx, c, c.Replaced))
	}
	if k.Plan != nil {
		report(diags, "Cannot plan the "+k.title(), k.Plan(ctx, c, config, from, to))
	}
	if diags.HasError() && prior != nil {
		diags.AddWarning("This also stops 'tofu destroy'", stuckAdvice)
	}
	if k.ID != nil && !object.Equal(prior, planned) {
		c.Changes.written.Store(k.Name+"/"+k.ID(planned), true)
	} else if !object.Equal(prior, planned) {
		c.Changes.written.Store(k.Name+"/"+prior.Text("id"), true)
	}
	resp.Plan.Raw = object.Encode(req.Plan.Raw.Type(), planned)
}

func (k Kind) planDelete(ctx context.Context, c *Call, prior object.Object) error {
	if k.PlanDelete == nil || prior.Text("id") == "" { // its creation is unconfirmed
		return nil
	}
	c.Changes.deleted.Store(k.Name+"/"+prior.Text("id"), true)
	if err := k.PlanDelete(ctx, c, prior); !client.Is(err, client.NotFound) {
		return err
	}
	return nil
}

// MayFail warns of a refusal that the rest of the plan may remove.
func (c *Call) MayFail(refusal error) {
	c.Warn("The apply may fail", fmt.Sprintf("Unless another change of this plan resolves it first: %v.", refusal))
}
