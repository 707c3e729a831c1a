# Usage: maintain.sh BINDIR HOST PORT STATEMENTS
# Runs the statements for each table of the clients, whose name replaces `@`. OLD_INDEX and COLUMNS stand
# for the name and the columns of its secondary index.
set -e
PATH="$1:$1/../bin:$PATH"
client="$(command -v mariadb || echo mysql) --no-defaults -h $2 -P $3 -u elenchus -N test"
tables=$($client -e "SHOW TABLES LIKE 'elenchus%'")
for table in $tables; do
    # A kill may have interrupted an earlier run.
    $client -e "DROP INDEX extra ON $table" 2>/dev/null || true
    columns=i
    [ "$table" != elenchus_rows ] || columns=trial,v
    $client -e "$(echo "$4" | sed "s/@/$table/g; s/COLUMNS/$columns/g; s/OLD_INDEX/${columns%,*}/g")"
done
