package rootsync

// Looked has f called in each round between the look at the tree and the reading.
func (s *Sender) Looked(f func()) { s.looked = f }

// Direct is a lane that hands batches straight to r, through their encoding.
func Direct(r *Receiver) Lane { return &pipe{r: r} }

// PinAll uses up what the present log may copy.
func (r *Receiver) PinAll() { r.undo.copied = copyBudget }
