package cluster

import "slices"

// Warning is what a node has to say about a start or stop that it has carried out, such as that it had to kill the container. Of a container
// that has ended by itself it says how, with [CodeExited] or [CodeCrashed].
type Warning struct {
	RunGen uint64 `json:"run_gen"` // of the order
	Text   string `json:"text"`

	Diagnostic Diagnostic `json:"diagnostic,omitzero"` // of Text
}

// CurrentWarning returns the text of [Container.Warning], unless another start or stop has been ordered since.
func (c Container) CurrentWarning() string {
	if c.Warning.RunGen != c.RunGen {
		return ""
	}
	return c.Warning.Text
}

// AddTo appends texts to a list of warnings, and d for each to the diagnostics, which have the same order. Those end at the first
// warning from an earlier release.
func (d Diagnostic) AddTo(warnings *[]string, diagnostics *[]Diagnostic, texts ...string) {
	if len(*diagnostics) == len(*warnings) && d.Code != "" {
		*diagnostics = slices.Concat(*diagnostics, slices.Repeat([]Diagnostic{d}, len(texts)))
	}
	*warnings = slices.Concat(*warnings, texts)
}

// Warn adds warnings.
func (m *Maintenance) Warn(code string, object Ref, texts ...string) {
	Diagnose(code, object).AddTo(&m.Warnings, &m.WarningDiagnostics, texts...)
}

// Warn adds warnings.
func (p *Plan) Warn(code string, object Ref, texts ...string) {
	Diagnose(code, object).AddTo(&p.Warnings, &p.WarningDiagnostics, texts...)
}

// Warn adds warnings. They have no object, since all are about the plan's container.
func (p *FailoverPlan) Warn(code string, texts ...string) {
	Diagnostic{Code: code}.AddTo(&p.Warnings, &p.WarningDiagnostics, texts...)
}
