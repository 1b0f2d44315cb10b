"""Makes up queries with OVER, DISTINCT ON and grouping sets, from the expressions of `queries.py`."""

from queries import Pair, Queries, fill, joined, same

# Within OVER and with DISTINCT ON, nulls are the largest values. DuckDB has to be told so.
DIRECTIONS = [same(""), (" DESC", " DESC NULLS FIRST"), same(" NULLS FIRST"), same(" DESC NULLS LAST")]
AGGREGATES = [
    ("COUNT(*)",), ("COUNT({})", "text"), ("SUM({})", "int"), ("SUM({})", "double"), ("SUM({})", "decimal"),
    ("AVG({})", "int"), ("MIN({})", "text"), ("MAX({})", "int"), ("BOOL_OR({})", "bool"), ("MEDIAN({})", "int"),
    ("COUNT(DISTINCT {})", "int"), ("COUNT(*) FILTER (WHERE {})", "bool"), ("SUM({}) FILTER (WHERE {})", "int", "bool")]
RANKS = [("RANK()",), ("DENSE_RANK()",), ("PERCENT_RANK()",), ("CUME_DIST()",)]
# These depend on the order of peers, so their windows have none.
POSITIONS = [
    ("ROW_NUMBER()",), ("NTILE({})", "count"), ("LAG({})", "text"), ("LEAD({}, {})", "int", "small"),
    ("LAG({}, {}, {})", "int", "count", "int")]
PICKS = [("FIRST_VALUE({})", "text"), ("LAST_VALUE({})", "int"), ("NTH_VALUE({}, {})", "int", "count")]


class AnalyticQueries(Queries):
    def key(self) -> Pair:
        """DuckDB cannot sort by a constant, so each key reads a column."""
        return self.chance.choice([
            same("customer"), same("paid"), same("qty % 4"), same("price"), ("address->city", "address.city"),
            ("address->zip", "address.zip"), same("amount"),
            ("seen::timestamptz::date::timestamp", "epoch_ms(seen_ms)::date::timestamp")])

    def keys(self, least: int, most: int) -> list[Pair]:
        return list(dict.fromkeys(self.key() for _ in range(self.chance.randint(least, most))))

    def directed(self, key: Pair) -> Pair:
        return fill("{}{}", None, key, self.chance.choice(DIRECTIONS))

    def call(self, rules: list[tuple[str, ...]]) -> Pair:
        text, *types = self.chance.choice(rules)
        return fill(text, None, *(self.expression(each, 1) for each in types))

    def frame(self, unit: str, offset: str = "{}") -> Pair:
        near, far = (offset.format(number) for number in sorted(self.chance.choices([0, 1, 2, 5, 20, 50], k=2)))
        edges = [
            "UNBOUNDED PRECEDING", f"{far} PRECEDING", f"{near} PRECEDING", "CURRENT ROW", f"{near} FOLLOWING",
            f"{far} FOLLOWING", "UNBOUNDED FOLLOWING"]
        start = self.chance.randint(0, 5)
        return same(f" {unit} BETWEEN {edges[start]} AND {edges[self.chance.randint(max(start, 1), 6)]}")

    def window(self) -> tuple[Pair, Pair]:
        """Returns a call, and what its window has between the parentheses."""
        chance = self.chance
        order = [self.directed(key) for key in self.keys(1, 2)]
        total, frame = [*order, same("o.ROWTIME")], same("")
        match chance.randint(0, 5):
            case 0:
                call, order = self.call(RANKS + AGGREGATES), order[:chance.randint(0, 2)]
            case 1:
                call, order = self.call(POSITIONS + PICKS), total
            case 2 | 3:
                call, order, frame = self.call(AGGREGATES + PICKS), total, self.frame("ROWS")
            case _:
                # DuckDB lets an offset run into the nulls if the other edge is unbounded, so these keys have none.
                key, offset = chance.choice([
                    (same("COALESCE(qty, 0)"), "{}"), (same("COALESCE(price, 0e0)"), "{}.5"),
                    (("FROM_UNIXTIME(o.ROWTIME)", "epoch_ms(o.rowtime)"), "INTERVAL '{} minutes'")])
                call, order, frame = self.call(AGGREGATES), [self.directed(key)], self.frame("RANGE", offset)
        partition = self.keys(0, 1)
        clauses = [
            fill(title + " {}", None, joined(", ", keys))
            for title, keys in (("PARTITION BY", partition), ("ORDER BY", order)) if keys]
        return call, joined(" ", [*clauses, frame])

    def windowed_rows(self) -> tuple[list[Pair], Pair]:
        items, named = [same("o.ROWTIME")], []
        for number in range(self.chance.randint(1, 3)):
            call, window = self.window()
            if self.chance.random() < 0.3:
                named.append(fill(f"w{number} AS ({{}})", None, window))
                items.append(fill(f"{{}} OVER w{number}", None, call))
            else:
                items.append(fill("{} OVER ({})", None, call, window))
        return items, fill(" WINDOW {}", None, joined(", ", named)) if named else same("")

    def grouping_sets(self) -> tuple[list[Pair], Pair]:
        chance, keys = self.chance, self.keys(1, 3)
        every, first, last = joined(", ", keys), keys[0], keys[-1]
        form = chance.choice([
            "ROLLUP ({0})", "CUBE ({0})", "GROUPING SETS (({0}), {1}, ())", "{2}, ROLLUP ({0})",
            "GROUPING SETS (ROLLUP ({0}), {2})"])
        items = [*keys, fill("GROUPING({})", None, every), self.aggregate()]
        if chance.random() < 0.4:
            items.append(fill(chance.choice([
                "SUM(COUNT(*)) OVER (PARTITION BY GROUPING({0}))", "RANK() OVER (ORDER BY COUNT(*), {1})",
            ]), None, every, first))
        having = " HAVING COUNT(*) > 2" if chance.random() < 0.3 else ""
        return items, fill(f" GROUP BY {form}{having}", None, every, first, last)

    def query(self) -> tuple[Pair, bool]:
        chance = self.chance
        where = fill(" WHERE {}", None, self.expression("bool", 1)) if chance.random() < 0.3 else same("")
        head, is_ordered = same(""), False
        match chance.randint(0, 4):
            case 0:
                keys = self.keys(1, 2)
                order = joined(", ", [*map(self.directed, keys + self.keys(0, 1)), same("o.ROWTIME")])
                limit = f" LIMIT {chance.randint(1, 20)} OFFSET {chance.randint(0, 2)}" if chance.random() < 0.5 else ""
                head, is_ordered = fill("DISTINCT ON ({}) ", None, joined(", ", keys)), True
                items, tail = [same("o.ROWTIME"), self.expression("text", 1)], fill(" ORDER BY {}" + limit, None, order)
            case 1:
                items, tail = self.grouping_sets()
            case _:
                items, tail = self.windowed_rows()
        columns = joined(", ", [fill(f"{{}} AS c{number}", None, item) for number, item in enumerate(items)])
        return fill("SELECT {}{} FROM orders o{}{}", None, head, columns, where, tail), is_ordered
