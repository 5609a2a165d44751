package verify

import (
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func TestAdviceToSetAScheduleNamesARepository(t *testing.T) {
	s := healthy()
	other := s.Containers[0]
	other.CTID, other.Backups = "102", cluster.BackupSchedule{Repository: "unknown", Schedule: "@daily", Next: s.Now}
	s.Format, s.Containers, s.Nodes[0].Info.Features.Format = cluster.Format5, append(s.Containers, other), cluster.Format5
	var all string
	for _, f := range Check(s) {
		all += f.Do + "\n"
	}
	for _, ctid := range []string{"101", "102"} {
		if !strings.Contains(all, "backup-schedule set "+ctid+" --repository NAME") {
			t.Errorf("%s: %s", ctid, all)
		}
	}
}
