package billing

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func post(t *testing.T, url, body string) {
	t.Helper()
	response, err := http.Post(url, "application/json", strings.NewReader(body))
	must(t, err)
	defer response.Body.Close()
	if text, _ := io.ReadAll(response.Body); response.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s", url, text)
	}
}

// bill processes ten payments while one invoice is refused. It returns the exit code and the report of `trial serve`.
func bill(t *testing.T, commitsFirst bool) (int, string) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	trial := exec.CommandContext(ctx, os.Getenv("TRIAL"), "serve", "--listen", "127.0.0.1:0", "--control", "127.0.0.1:0",
		"--ready-json", "--audit", "--expect", "payments -> invoices: at-least-once")
	trial.Stderr = os.Stderr
	pipe, err := trial.StdoutPipe()
	must(t, err)
	must(t, trial.Start())
	defer trial.Process.Kill()
	stdout := bufio.NewReader(pipe)
	ready, err := stdout.ReadBytes('\n')
	must(t, err)
	var cluster struct{ Bootstrap, Control string }
	must(t, json.Unmarshal(ready, &cluster))

	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Bootstrap), kgo.DefaultProduceTopic("payments"))
	must(t, err)
	defer client.Close()
	for payment := range 10 {
		id := fmt.Sprint(payment)
		must(t, client.ProduceSync(ctx, kgo.KeyStringRecord(id, id)).FirstErr())
	}
	// The client does not retry this error by itself.
	post(t, "http://"+cluster.Control+"/fault", `{"fault": "fail the next Produce to invoices with TOPIC_AUTHORIZATION_FAILED"}`)
	biller, err := New(cluster.Bootstrap, commitsFirst)
	must(t, err)
	biller.Work(ctx, 10)

	post(t, "http://"+cluster.Control+"/stop", "")
	report, err := io.ReadAll(stdout)
	must(t, err)
	trial.Wait()
	return trial.ProcessState.ExitCode(), string(report)
}

func TestAPaymentThatIsCommittedFirstMayHaveNoInvoice(t *testing.T) {
	if code, report := bill(t, true); code != 1 || !strings.Contains(report, "missing-output") {
		t.Errorf("expected a missing-output finding; exit code %d\n%s", code, report)
	}
}

func TestEveryPaymentHasAnInvoice(t *testing.T) {
	if code, report := bill(t, false); code != 0 {
		t.Errorf("exit code %d\n%s", code, report)
	}
}
