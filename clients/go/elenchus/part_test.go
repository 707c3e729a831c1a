package elenchus

import (
	"context"
	"fmt"
	"math/rand"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

const programVariable = "ELENCHUS_TEST_PROGRAM"

// TestMain lets the tests run this binary as a program with all four parts.
func TestMain(m *testing.M) {
	if os.Getenv(programVariable) == "" {
		os.Exit(m.Run())
	}
	callTimeMax = 500 * time.Millisecond
	Serve(func(context.Context, Node) (*struct{}, error) { return nil, nil })
	ServeCheck(func(*Trial) error { fmt.Print("noise"); return nil }, 0)
	ServeGenerator(func(*rand.Rand, []Operation) (string, any) { select {} }, Call{F: "list"})
	ServeModel(NewModel(0, slowStep))
}

func slowStep(state int, op Operation) (bool, int) {
	fmt.Print("noise")
	time.Sleep(time.Duration(op.Value.(int)) * time.Millisecond)
	return true, state
}

func TestParts(t *testing.T) {
	const define = `{"op":"define","operations":[{"f":"wait","value":50,"type":"info"},{"f":"wait","value":60000,"type":"info"}]}` + "\n"
	for _, c := range []struct {
		name, part, input string
		texts             []string
	}{
		{"without a part, it is a client", "", "", []string{`"multiplex":true`}},
		{"describe prints each greeting", "describe", "", []string{
			`{"serves":"check","timeout_ms":120000}`, `{"final":[{"f":"list","value":null}],"serves":"generator"}`, `{"keys":false,"serves":"model"}`,
		}},
		{"a check answers", "check", "{}", []string{`"verdict":"valid"`}},
		{"the time limit is for each step", "model", define + steps("0"+strings.Repeat(",0", 14), "0"+strings.Repeat(",0", 14)) + "\n", []string{`{"ok":[0,0,`}},
		{"a step that hangs has its position and its stack", "model", define + steps("0,0", "0,1") + "\n", []string{
			`{"at":1,"error":"it did not return within 0.5 s\n  time.Sleep\n`, "slowStep",
		}},
		{"a generator that hangs has its stack", "generator", `{"op":"next","key":0,"seed":1,"completed":[],"retired":[]}` + "\n", []string{
			`{"at":null,"error":"it did not return within`, "part_test.go:",
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			program := exec.Command(os.Args[0], trialDirectory(t))
			program.Env = append(os.Environ(), programVariable+"=1", partVariable+"="+c.part)
			program.Stdin = strings.NewReader(c.input)
			// A program that hangs exits with an error, after its response.
			output, _ := program.Output()
			for _, text := range c.texts {
				if !strings.Contains(string(output), text) {
					t.Errorf("%s is missing in %s", text, output)
				}
			}
			if strings.Contains(string(output), "noise") || c.part != "" && strings.Contains(string(output), "multiplex") {
				t.Errorf("the output has more than the protocol: %s", output)
			}
		})
	}
}
