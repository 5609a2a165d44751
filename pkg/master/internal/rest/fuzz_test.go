package rest

import (
	"slices"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// FuzzBody: any body of any route becomes a request or a 400.
func FuzzBody(f *testing.F) {
	d, err := define()
	if err != nil {
		f.Fatal(err)
	}
	routes := slices.DeleteFunc(slices.Clone(d.routes), func(r *route) bool { return r.body == nil || r.raw })
	for i := range routes {
		for _, body := range []string{"", "null", `{"spec": null}`, `{"spec": {"net": {"addresses": ["a"]}}}`, `{"options": {"parallel": 1e99, "overrides": {"a": "b"}}}`, `{"DRY_RUN": true}`} {
			f.Add(uint8(i), body)
		}
	}
	f.Fuzz(func(t *testing.T, i uint8, body string) {
		r, fields := routes[int(i)%len(routes)], object{}
		err := decodeBody([]byte(body), d.inputs, r.body, &fields)
		if err == nil {
			if r.adjust != nil {
				r.adjust(fields)
			}
			_, err = message(r.method.Input(), fields)
		}
		if err != nil && status.Code(err) != codes.InvalidArgument {
			t.Errorf("%s %s %q: %v", r.verb, r.path, body, err)
		}
	})
}
