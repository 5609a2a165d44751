package rootcopy

import (
	"context"
	"crypto/rand"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"github.com/vzcluster/vzcluster/proto/vzpb"
	"google.golang.org/protobuf/proto"
)

// Config says what goes where.
type Config struct {
	Root    string           // directory that is copied
	Tracker rootsync.Tracker // may be nil: then each round looks at every file. Closed with the client
	Volumes []Volume         // further trees
	Dial    Dial
	Streams int    // 0: as many as this host has processors, 4 at most
	BWLimit uint64 // bytes per second over all streams; 0: no limit
	// KeepInodes: see [rootsync.Sender.KeepInodes].
	KeepInodes bool
	// Privileged: see [rootsync.Sender.Privileged].
	Privileged bool
	// Cache, if not nil, lets a target with a [Keeper] say what it has.
	Cache Cache
	// Open names the transfer to the target. Lane, session and volumes are filled in. nil for a [Server].
	Open *vzpb.TransferOpen
	// Reply gets what the target says besides that a round is done. It must not block. May be nil.
	Reply func(*vzpb.TransferReply)
}

// Client copies a tree to another agent, round after round. Its methods are called one at a time, but for Progress, Moved and Frame, and those for
// memory, which has its own rounds beside the tree's.
type Client struct {
	cfg     Config
	session []byte
	trees   senders
	limit   *Limiter
	first   *stream
	more    []*stream
	streams int // to be opened after a cut
	number  uint32
	done    chan *vzpb.TransferRoundDone
	mem     memoryRounds
	files   bool // the target takes small files together
	moved   atomic.Uint64

	committed bool // nothing was sent since the target's last commit
}

// Sent is what a round sent, of all trees.
type Sent struct {
	rootsync.Sent
	Wire uint64        // bytes of the batches, after compression
	Took time.Duration // until the target had it
}

const maxStreams = 4

// Open opens the tree and connects. Close the client.
func Open(ctx context.Context, cfg Config) (*Client, error) {
	if cfg.Streams <= 0 {
		cfg.Streams = min(runtime.GOMAXPROCS(0), maxStreams)
	}
	if cfg.Open == nil {
		cfg.Open = &vzpb.TransferOpen{Versions: []vzpb.TransferVersion{vzpb.TransferVersion_TRANSFER_VERSION_2}}
	}
	c := &Client{cfg: cfg, streams: cfg.Streams, session: make([]byte, sessionSize), limit: NewLimiter(cfg.BWLimit)}
	if _, err := rand.Read(c.session); err != nil {
		return nil, err
	}
	var err error
	if c.trees, err = openSenders(cfg); err != nil {
		return nil, err
	}
	if err := c.Connect(ctx); err != nil {
		c.trees.close()
		return nil, err
	}
	return c, nil
}

// Connect makes the connections anew after [ErrBroken]. The next round sends what the target does not have yet. The streams live until
// Close, whatever becomes of ctx, which is for the connecting.
func (c *Client) Connect(ctx context.Context) error {
	c.Disconnect()
	c.done = make(chan *vzpb.TransferRoundDone, 16)
	done := c.done
	memDone := make(chan uint32, 16)
	reply := func(r *vzpb.TransferReply) {
		if d := r.GetRoundDone(); d != nil {
			select {
			case done <- d:
			default: // nobody asked for so many
			}
		} else if d := r.GetMemoryDone(); d != nil {
			select {
			case memDone <- d.Round:
			default:
			}
		} else if c.cfg.Reply != nil {
			c.cfg.Reply(r)
		}
	}
	first, opened, err := c.open(ctx, 0, reply)
	if err != nil {
		return err
	}
	if len(opened.Volumes) != len(c.cfg.Volumes) || c.cfg.Open.Attachments && !opened.Attachments {
		first.close()
		return &RefusedError{"its agent knows no volumes, bind mounts or devices: upgrade it, or choose another target"}
	}
	if err := c.trees.listed(ctx, first.listing); err != nil {
		first.close()
		return err
	}
	c.first, c.committed, first.listing = first, false, nil
	c.trees.resume(opened)
	c.mem.connected(opened, memDone)
	c.files = opened.Files
	if c.cfg.Reply != nil {
		c.cfg.Reply(&vzpb.TransferReply{Part: &vzpb.TransferReply_Opened{Opened: opened}})
	}
	c.trees[0].Offered(first.known)
	first.known = nil
	if err := c.openMore(ctx, c.streams); err != nil {
		c.Disconnect()
		return err
	}
	return nil
}

// open opens one stream. ctx is for the connecting.
func (c *Client) open(ctx context.Context, lane int, reply func(*vzpb.TransferReply)) (*stream, *vzpb.TransferOpened, error) {
	o := proto.Clone(c.cfg.Open).(*vzpb.TransferOpen)
	o.Lane, o.Session = uint32(lane), c.session
	for _, v := range c.cfg.Volumes {
		o.Volumes = append(o.Volumes, v.Name)
	}
	for i := 0; i < len(c.trees) && c.cfg.Cache != nil; i++ {
		o.Seeds = append(o.Seeds, c.trees[i].Seed())
	}
	live, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, cancel)
	s, opened, err := openStream(live, c.cfg.Dial, o, c.limit, &c.moved, reply)
	if err != nil || !stop() {
		cancel()
	}
	return s, opened, err
}

// openMore opens streams beside the first one until there are n in all.
func (c *Client) openMore(ctx context.Context, n int) error {
	for lane := len(c.more) + 1; lane < n; lane++ {
		s, _, err := c.open(ctx, lane, nil)
		if err != nil {
			return err
		}
		c.more = append(c.more, s)
	}
	return nil
}

// Widen has later rounds go over twice as many streams as were configured. That helps where a connection, and not the link, is the limit: by one
// processor's encryption, by one member of a bond, by its share of a busy link. No round may be under way. After an error the transfer goes on with the
// streams that it has.
func (c *Client) Widen(ctx context.Context) error {
	err := c.openMore(ctx, 2*c.cfg.Streams)
	c.streams = len(c.more) + 1
	return err
}

// Streams is how many connections the transfer takes.
func (c *Client) Streams() int { return c.streams }

// TakesFiles tells whether the target takes small files together.
func (c *Client) TakesFiles() bool { return c.files }

// Disconnect ends the connections; what the target has stays known.
func (c *Client) Disconnect() {
	for _, s := range c.more {
		s.close()
	}
	if c.first != nil {
		c.first.close()
	}
	c.first, c.more = nil, nil
}

// Close ends the transfer.
func (c *Client) Close() error {
	c.Disconnect()
	if c.cfg.Cache != nil {
		c.trees.save(c.cfg.Cache)
	}
	return c.trees.close()
}

// Broken tells why the connection can't be used any more; nil while it can.
func (c *Client) Broken() error {
	if c.first == nil {
		return ErrBroken
	}
	for _, s := range append(c.more[:len(c.more):len(c.more)], c.first) {
		select {
		case <-s.ended:
			return s.err
		default:
		}
	}
	return nil
}

// Ended is closed when the first stream has ended. The others end when the target has everything.
func (c *Client) Ended() <-chan struct{} { return c.first.ended }

// Guard cuts the connections when ctx ends: nobody waits for a target that does not read. The returned function lifts it.
func (c *Client) Guard(ctx context.Context) (lift func() bool) {
	all := append(c.more[:len(c.more):len(c.more)], c.first)
	return context.AfterFunc(ctx, func() {
		for _, s := range all {
			s.cancel()
		}
	})
}

// Frame sends something else over the first stream, and takes its payload over: see package wire. It may be called while a round is being sent.
func (c *Client) Frame(f *vzpb.TransferFrame) error { return c.first.frame(f) }

// Sum names everything that was sent of the root.
func (c *Client) Sum() rootsync.Sum { return c.trees[0].Sum() }

// VolumeSums is Sum for each volume.
func (c *Client) VolumeSums() map[string]rootsync.Sum {
	sums := map[string]rootsync.Sum{}
	for _, s := range c.trees[1:] {
		sums[s.name] = s.Sum()
	}
	return sums
}

// Progress tells how far the round is.
func (c *Client) Progress() rootsync.Progress { return c.trees.progress() }

// Moved is how many bytes of payload have gone over all streams, those of earlier connections included.
func (c *Client) Moved() uint64 { return c.moved.Load() }

// Send sends a round and does not wait for the target. final: nothing changes any more, and what does is an error.
func (c *Client) Send(ctx context.Context, final bool) (Sent, error) {
	return c.send(final, func() (rootsync.Sent, *vzpb.TransferRoundEnd, error) { return c.trees.round(ctx, c.all(), final) })
}

func (c *Client) all() []*stream { return append([]*stream{c.first}, c.more...) }

// roundBody sends the batches of a round.
type roundBody func() (rootsync.Sent, *vzpb.TransferRoundEnd, error)

func (c *Client) send(final bool, body roundBody) (Sent, error) {
	start, before := time.Now(), c.wire()
	c.number++
	round := &vzpb.TransferRound{Number: c.number, Final: final}
	if err := c.first.frame(&vzpb.TransferFrame{Part: &vzpb.TransferFrame_Round{Round: round}}); err != nil {
		return Sent{}, err
	}
	sent, end, err := body()
	if err != nil {
		return Sent{}, c.why(err)
	}
	c.committed = end.Consistent || c.committed && sent.Files == 0 && sent.Left == 0
	err = c.first.frame(&vzpb.TransferFrame{Part: &vzpb.TransferFrame_RoundEnd{RoundEnd: end}})
	return Sent{Sent: sent, Wire: c.wire() - before, Took: time.Since(start)}, err
}

// why prefers the target's own words on the first stream to those of the others.
func (c *Client) why(err error) error {
	select {
	case <-c.first.ended:
		if c.first.err != nil {
			return c.first.err
		}
	default:
	}
	return err
}

func (c *Client) wire() uint64 {
	n := c.first.wire.Load()
	for _, s := range c.more {
		n += s.wire.Load()
	}
	return n
}

// Round sends a round and waits: a running one until it is on the target's disk, the last one until it is applied there, for then somebody
// is waiting; Sync follows.
func (c *Client) Round(ctx context.Context, final bool) (Sent, error) {
	start := time.Now()
	defer c.Guard(ctx)()
	sent, err := c.Send(ctx, final)
	if err == nil {
		err = c.wait(ctx, !final)
	}
	sent.Took = time.Since(start)
	return sent, err
}

// Sync waits until the last round is on the target's disk.
func (c *Client) Sync(ctx context.Context) error { return c.wait(ctx, true) }

func (c *Client) wait(ctx context.Context, durable bool) error {
	for {
		select {
		case d := <-c.done:
			if d.Number == c.number && d.Durable == durable {
				return nil
			}
		case <-c.first.ended:
			return c.first.err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Copy copies the tree once, as it is.
func Copy(ctx context.Context, cfg Config) (Sent, error) {
	c, err := Open(ctx, cfg)
	if err != nil {
		return Sent{}, err
	}
	defer c.Close()
	return c.Round(ctx, false)
}
