package cluster

// Warning is what a node has to say about a start or stop that it has carried out, such as that it had to kill the container.
type Warning struct {
	RunGen uint64 `json:"run_gen"` // of the order
	Text   string `json:"text"`
}

// CurrentWarning returns the text of [Container.Warning], unless another start or stop has been ordered since.
func (c Container) CurrentWarning() string {
	if c.Warning.RunGen != c.RunGen {
		return ""
	}
	return c.Warning.Text
}
