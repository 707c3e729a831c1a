package main

import (
	"flag"
	"fmt"
	"net/http"
	"slices"
	"strings"
)

var founders = flag.String("members", "", "addresses of the first members, comma-separated")

// Changes are entries of the log with this key before the address, and the value "add" or "remove".
const memberPrefix = "member/"

func (s *store) serveMemberChange(w http.ResponseWriter, r *http.Request) {
	address := r.PathValue("address")
	change := r.PathValue("change")
	if change == "remove" && address == r.Host {
		http.Error(w, "the leader cannot be removed", http.StatusConflict)
		return
	}
	isNews := func(last string) bool { return (last == "remove") != (change == "remove") }
	s.set(memberPrefix+address, change, isNews)
}

func (s *store) serveMembers(w http.ResponseWriter, _ *http.Request) {
	members := strings.Split(*founders, ",")
	for _, e := range s.entriesFrom(0) {
		address, isChange := strings.CutPrefix(e.Key, memberPrefix)
		switch {
		case !isChange:
		case e.Value == "add":
			members = append(members, fmt.Sprintf("%s since entry %d", address, e.Index))
		case s.leads || !has("ghost-member"):
			members = slices.DeleteFunc(members, func(member string) bool { return strings.HasPrefix(member, address) })
		}
	}
	fmt.Fprintln(w, strings.Join(members, "\n"))
}
