// The check of jobs.py in Go.
package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"

	"elenchus/clients/go/elenchus"
)

func get(node elenchus.Node, path string) (jobs []int, err error) {
	response, err := http.Get("http://" + node.Address() + path)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	err = json.NewDecoder(response.Body).Decode(&jobs)
	return jobs, err
}

func check(trial *elenchus.Trial) error {
	node := trial.Node("n1")
	left, err := elenchus.Drain(trial, 2*time.Second, func() ([]int, error) { return get(node, "/pending") })
	if err != nil {
		return err
	}
	effects, err := get(node, "/effects")
	if err != nil {
		return err
	}
	runs := map[int]int{}
	for _, id := range effects {
		runs[id]++
	}
	for _, job := range trial.Operations("submit") {
		id := job.Value.(int)
		if runs[id] > 1 {
			trial.Report("duplicate-effect", fmt.Sprintf("job %d ran %d times", id, runs[id]), job)
		} else if runs[id] == 0 && job.OK() && !slices.Contains(left, id) {
			trial.Report("lost-job", fmt.Sprintf("job %d never ran", id), job)
		}
	}
	return nil
}

func main() { elenchus.ServeCheck(check, 0) }
