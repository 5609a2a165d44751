package cluster

import "testing"

// The masters complete an address without a prefix length, so it does not tell that the copy has left its subnet.
func TestCopyInTheSameNetworkKeepsItsRouters(t *testing.T) {
	original := Network{Addresses: []string{"10.77.1.34/16"}, Gateway: "10.77.0.7", Routes: []string{"192.168.50.0/24,via=10.77.0.8"}}
	for address, want := range map[string]int{"10.77.1.35": 0, "10.77.1.35/16": 0, "10.78.1.35/16": 2} {
		copied := original
		copied.Addresses = []string{address}
		if _, lost := copied.WithoutLostRouters(original, nil, func(string) []Subnet { return nil }); len(lost) != want {
			t.Errorf("%s loses %v", address, lost)
		}
	}
}
