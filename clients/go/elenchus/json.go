package elenchus

import (
	"encoding/json"
	"strconv"
	"strings"
)

// parser reads the JSON that Elenchus has written. A model gets millions of numbers, and
// encoding/json would take longer for them than the model takes for its steps. It would also round
// large integers. The methods call [stopf] if the text is malformed.
type parser struct {
	text string
	at   int
	// items holds the elements of the unfinished arrays, so that each array is allocated only once.
	items []any
}

func parseJSON(text string) any { return (&parser{text: text}).value() }

func marshal(value any) string {
	text, err := json.Marshal(value)
	if err != nil {
		stopf("a %T cannot be written as JSON: %v", value, err)
	}
	return string(text)
}

func (p *parser) malformed() {
	stopf("malformed JSON at byte %d of %.200q", p.at, p.text)
}

// peek skips white space, and returns the next byte.
func (p *parser) peek() byte {
	for ; p.at < len(p.text); p.at++ {
		if next := p.text[p.at]; next > ' ' {
			return next
		}
	}
	return 0
}

func (p *parser) accept(wanted byte) bool {
	if p.peek() != wanted {
		return false
	}
	p.at++
	return true
}

func (p *parser) expect(wanted byte) {
	if !p.accept(wanted) {
		p.malformed()
	}
}

// open begins an array or an object, and reports whether it has any elements.
func (p *parser) open(first, last byte) bool {
	p.expect(first)
	return !p.accept(last)
}

// next reports whether another element follows.
func (p *parser) next(last byte) bool {
	if p.accept(',') {
		return true
	}
	p.expect(last)
	return false
}

func (p *parser) fieldName() string {
	name := p.string()
	p.expect(':')
	return name
}

func (p *parser) string() string {
	p.expect('"')
	start := p.at
	isEscaped := false
	for ; p.at < len(p.text) && p.text[p.at] != '"'; p.at++ {
		if p.text[p.at] == '\\' {
			isEscaped = true
			p.at++
		}
	}
	p.expect('"')
	if !isEscaped {
		return p.text[start : p.at-1]
	}
	var decoded string
	if json.Unmarshal([]byte(p.text[start-1:p.at]), &decoded) != nil {
		p.malformed()
	}
	return decoded
}

// natural reads the number of a state or of an operation.
func (p *parser) natural() int {
	if !isDigit(p.peek()) {
		p.malformed()
	}
	number := 0
	for ; p.at < len(p.text) && isDigit(p.text[p.at]); p.at++ {
		number = number*10 + int(p.text[p.at]-'0')
	}
	return number
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

func (p *parser) valueAndText() (any, string) {
	start := p.at
	value := p.value()
	return value, p.text[start:p.at]
}

func (p *parser) value() any {
	switch p.peek() {
	case '"':
		return p.string()
	case '[':
		return p.array()
	case '{':
		fields := object{}
		for more := p.open('{', '}'); more; more = p.next('}') {
			name := p.fieldName()
			fields[name] = p.value()
		}
		return fields
	case 'n':
		return p.word("null", nil)
	case 't':
		return p.word("true", true)
	case 'f':
		return p.word("false", false)
	default:
		return p.number()
	}
}

func (p *parser) array() []any {
	start := len(p.items)
	for more := p.open('[', ']'); more; more = p.next(']') {
		item := p.value()
		p.items = append(p.items, item)
	}
	items := make([]any, len(p.items)-start)
	copy(items, p.items[start:])
	p.items = p.items[:start]
	return items
}

func (p *parser) word(word string, value any) any {
	if !strings.HasPrefix(p.text[p.at:], word) {
		p.malformed()
	}
	p.at += len(word)
	return value
}

func (p *parser) number() any {
	start := p.at
	isInteger := true
	for ; p.at < len(p.text); p.at++ {
		if next := p.text[p.at]; next == '.' || next == 'e' || next == 'E' || next == '+' {
			isInteger = false
		} else if !isDigit(next) && next != '-' {
			break
		}
	}
	text := p.text[start:p.at]
	if isInteger {
		if integer, err := strconv.Atoi(text); err == nil {
			return integer
		}
	}
	fraction, err := strconv.ParseFloat(text, 64)
	if err != nil {
		p.malformed()
	}
	if isInteger {
		return json.Number(text)
	}
	return fraction
}
