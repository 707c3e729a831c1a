package elenchus

import (
	"fmt"
	"math/rand"
	"testing"
)

func TestAGeneratorSeesTheEarlierOperationsOfItsKey(t *testing.T) {
	p := &newGeneratorServer(func(_ *rand.Rand, earlier []Operation) (string, any) {
		seen := ""
		for _, op := range earlier {
			seen += fmt.Sprintf("%d %s %v;", op.Index, op.Type, op.Result)
		}
		clear(earlier)
		return "see", seen
	}).part
	expect(t, p, `{"op":"next","key":0,"seed":1,"completed":[],"retired":[]}`, `{"ok":{"f":"see","value":""}}`)
	expect(t, p, `{"op":"next","key":1,"seed":1,"completed":[],"retired":[]}`, `"value":""`)
	expect(t, p, `{"op":"next","key":0,"seed":1,"completed":[],"retired":[]}`, `"value":"0 info `)
	expect(t, p, `{"op":"next","key":0,"seed":1,"completed":[{"key":0,"number":0,"type":"ok","result":1001},`+
		`{"key":1,"number":0,"type":"fail"}],"retired":[1]}`, `"value":"0 ok 1001;1 info `)
}

func TestTheSeedDecidesTheOperation(t *testing.T) {
	p := &newGeneratorServer(func(random *rand.Rand, _ []Operation) (string, any) { return "put", random.Int() }).part
	next := func(seed int) string {
		return string(p.respond(fmt.Sprintf(`{"op":"next","key":0,"seed":%d,"completed":[],"retired":[]}`, seed), nil))
	}
	if first := next(7); first != next(7) || first == next(8) {
		t.Error("the operation does not depend on the seed alone")
	}
}

func TestAnArgumentMustBeJSON(t *testing.T) {
	p := &newGeneratorServer(func(*rand.Rand, []Operation) (string, any) { return "put", func() {} }).part
	expect(t, p, `{"op":"next","key":0,"seed":1,"completed":[],"retired":[]}`, `"at":null`, "cannot be written as JSON")
}
