import ApusEventsSQL
import Testing

@Suite("What a mistake is told", .timeLimit(.minutes(5))) struct AdviceTests {
    private let earliest = "SET 'auto.offset.reset' = 'earliest';"

    @Test("a habit from another database gets its remedy")
    func habits() async throws {
        let shop = try await Shop.declared()
        try await shop.write(
            "j", [#"1 {"id":"12","at":"2024-05-01","us":1714521600000000}"#, #"2 {"id":5}"#])
        let json = "WITH (KAFKA_TOPIC = 'j', VALUE_FORMAT = 'JSON'"
        let advice: KeyValuePairs = [
            "SELECT id FROM j ORDER BY id LIMIT 1": "use CAST",
            "\(Shop.ksqlDB) CREATE STREAM a (at TIMESTAMP) \(json)); SELECT * FROM a":
                "declare it as STRING",
            "CREATE STREAM b (us BIGINT) \(json), TIMESTAMP = 'us'); SELECT * FROM b":
                "after the year 9999",
            "CREATE STREAM d (k INT KEY, id INT) \(json)); SELECT * FROM d": "KEY_FORMAT = 'JSON'",
            "CREATE STREAM e (id INT) \(json)); SELECT ARRAY[id][0] FROM e": "count from 1",
            "CREATE STREAM f \(json))": "a list of columns",
            #"SELECT "paid" FROM j"#: "single quotes", #"SELECT "paid" FROM e"#: "single quotes",
            "SELECT COUNT(*) FROM j ORDER BY count": "AS count",
            "SELECT COUNT(*) FROM e ORDER BY count": "AS count",
            "SELECT a->>b": "single quotes",
            "SELECT id, FROM j": "remove the comma",
            "SELECT g, SKEWNESS(n) FROM j GROUP BY g": "there is no function SKEWNESS",
            "SELECT g, MEDAIN(n) FROM o GROUP BY g": "did you mean MEDIAN?",
            "SELECT DISTINCT ON (g) g FROM o EMIT CHANGES": "DISTINCT ON is not",
            "DROP TABLE c CASCADE": "CASCADE is not",
            "SELECT TO_CHAR(1, 'YYYY')": "FORMAT_TIMESTAMP",
            "SELECT UNNEST(1)": "an array is expected",
            #"\dt"#: "SHOW TOPICS",
        ]
        for (text, words) in advice {
            let outcome = await shop.execute(text)
            #expect(outcome.contains(words), "\(text)")
        }
        let rows = try await shop.ask("SELECT IFNULL(ARRAY[1][0], 7)")
        #expect(rows.count == 2 && rows[0] == "7")
    }

    @Test("advice on a persistent query removes its old rows, and never a declared topic")
    func changes() async throws {
        let shop = try await Shop.declared()
        try await shop.feed("o 1 k x,1", "c 5 k x,1", "p 9 k x,1")
        let sum = "TABLE t AS SELECT k, SUM(n) FROM o GROUP BY k"
        let drop = "DROP TABLE T DELETE TOPIC"
        let endings: KeyValuePairs = [
            "\(Shop.latest) CREATE \(sum)":
                "\(drop) (which deletes all records of the topic T), and create it again after \(earliest.dropLast())",
            "\(earliest) CREATE \(sum)": drop,
            "\(earliest) CREATE OR REPLACE \(sum) HAVING k > ''": drop,
            "CREATE TABLE t AS SELECT * FROM c": drop,
            "CREATE OR REPLACE TABLE t AS SELECT * FROM c": drop,
            "CREATE OR REPLACE \(sum.replacing("SUM", with: "COUNT"))":
                "\(drop), or use another name",
            "CREATE STREAM o AS SELECT * FROM p": "DROP STREAM O", "TERMINATE t": "CTAS_T_3?",
            "DROP TABLE x DELETE TOPIC": "a topic that was kept",
            "\(earliest) CREATE STREAM `a` AS SELECT * FROM p JOIN c ON p.k = c.k": "CSAS_A_5",
            "\(earliest) CREATE STREAM b AS SELECT * FROM o JOIN c ON o.k = c.k":
                "at each record's time",
            "CREATE STREAM `a` AS SELECT * FROM p": "DROP STREAM `a` DELETE TOPIC",
        ]
        for (text, ending) in endings {
            let outcome = await shop.execute(text)
            #expect(outcome.hasSuffix(ending), "\(text)")
        }
    }
}
