package wallet

import (
	"crypto/rand"
	"database/sql"
	"os"
	"testing"

	_ "github.com/lib/pq"
)

func TestATopUpCountsOnce(t *testing.T) {
	db, err := sql.Open("postgres", os.Getenv("DATABASE_URL"))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if _, err := db.Exec("CREATE TABLE IF NOT EXISTS credits (id text UNIQUE, wallet text, cents int)"); err != nil {
		t.Fatal(err)
	}

	wallet := rand.Text()
	if err := TopUp(db, wallet, 500); err != nil {
		t.Fatal(err)
	}
	balance, err := Balance(db, wallet)
	if err != nil {
		t.Fatal(err)
	}
	if balance != 500 {
		t.Fatalf("the balance is %d, want 500", balance)
	}
}
