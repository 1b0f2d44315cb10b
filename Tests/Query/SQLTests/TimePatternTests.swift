import ApusEventsSQL
import ApusPrimitives
import ApusTime
import Testing

@testable import ApusSQL

/// The expectations are those of Java 17, except where a test says otherwise.
@Suite("Time patterns") struct TimePatternTests {
    private static let now = CivilTime.parse("2026-06-01") ?? 0

    /// Each row has a pattern, a text, and the time in UTC or an empty text.
    private func check(_ dialect: TimePattern.Dialect, _ rows: [(String, String, String)]) throws {
        for (pattern, text, wanted) in rows {
            let found = try TimePattern(pattern, dialect).parse(text, in: .utc) { Self.now }
            #expect(found == CivilTime.parse(wanted), "\(pattern) for \(text)")
            #expect(wanted.isEmpty || found != nil)
        }
    }

    @Test("timestamps and times are read as by DateTimeFormatter")
    func formatter() throws {
        try check(
            .formatter,
            [
                ("HH:mm:ss[.SSS]", "10:30:15", "1970-01-01T10:30:15"),
                ("HH:mm:ss[.SSS]", "10:30:15.250", "1970-01-01T10:30:15.250"),
                ("HH:mm:ss[.SSS]", "10:30:15.25", ""),
                ("HH:mm[:ss[.SSSSSS][.S]", "10:30:15.2", "1970-01-01T10:30:15.200"),
                ("HH:mm[:ss'x']':'S", "10:30:2", "1970-01-01T10:30:00.200"),
                ("Hmm", "930", "1970-01-01T09:30"), ("Hmmss", "193005", "1970-01-01T19:30:05"),
                ("yMMdd", "9990102", "0999-01-02"), ("H:m", "007:5", "1970-01-01T07:05"),
                ("yyyyMMddHHmmssSSS", "20240501103015250", "2024-05-01T10:30:15.250"),
                ("yyyy-MM-dd HH:mm:ss", "2024-12-31 24:00:00", "2025-01-01"),
                ("yyyy-MM-dd HH:mm:ss", "2024-12-31 24:00:01", ""),
                ("HH:mm", "24:00", "1970-01-01"), ("kk:mm", "24:30", "1970-01-01T00:30"),
                ("K a", "0 PM", "1970-01-01T12:00"), ("K a", "12 PM", ""),
                ("hh a", "00 AM", "1970-01-01"), ("HH a", "13 AM", ""), ("HH a", "12 AM", ""),
                ("EEE yyyy-MM-dd", "Wed 2024-05-01", "2024-05-01"),
                ("EEE yyyy-MM-dd", "Thu 2024-05-01", ""),
                ("yyyy-DDD", "2024-366", "2024-12-31"), ("yyyy-DDD", "2023-366", ""),
                ("yyyy-MM D", "2024-01 32", ""), ("yyyy MM MMM", "2024 05 Jun", ""),
                ("dd-MMM-yy", "15-Jan-85", "2085-01-15"), ("yyyy", "12024", ""),
                ("y", "999999999999999999", ""), ("d", "999999999999999999", ""),
                ("HHXXXXX", "10+01:02:03", "1970-01-01T08:57:57"),
                ("HHX:mm", "10+01:30", "1970-01-01T09:30"), ("HHX", "10+010", ""),
                ("HH ZZZZ", "10 GMT-02:00", "1970-01-01T12:00"),
                ("HH[XXXXX][X]", "10-02", "1970-01-01T12:00"),
            ])
    }

    @Test("dates are read as by SimpleDateFormat")
    func simpleDate() throws {
        try check(
            .simpleDate,
            [
                ("dd-MMM-yy", "15-JAN-85", "1985-01-15"), ("yy", "46", "1946"),
                ("yy", "45", "2045"),
                ("M/d/y", "1/2/24", "2024-01-02"), ("dd.MM.yy", "1.2.1885", "1885-02-01"),
                ("yyyy", "85", "0085"), ("d MMM yyyy", "3 March 2024", "2024-03-03"),
                ("MMMM d", "Mar  3", "1970-03-03"), ("yyMMdd", "850115", "1985-01-15"),
                ("yyyy-MM-dd", "2024-05-01T10:30", "2024-05-01"), ("[yyyy]", "[2024]", "2024"),
                ("EEE yyyy-MM-dd", "Thu 2024-05-01", "2024-05-01"),
            ])
    }

    @Test("unlike Java, it takes text that has only one meaning, and no day that does not exist")
    func differences() throws {
        try check(
            .formatter,
            [
                ("yyyyMd", "20241231", "2024-12-31"), ("H'00'", "0900", "1970-01-01T09:00"),
                ("HH:mm a", "01:30 pm", "1970-01-01T13:30"), ("MMM]", "JAN]", "1970"),
                ("HHX", "10+02:00", "1970-01-01T08:00"), ("HHZ", "10Z", "1970-01-01T10:00"),
                ("yyyy-MM-dd", "2023-02-29", ""),
            ])
        try check(
            .simpleDate,
            [
                ("MMMdyyyy", "May152024", "2024-05-15"), ("yMMdd", "19531011", "1953-10-11"),
                ("uuuu-MM-dd", "2024-05-01", "2024-05-01"), ("yyyy-MM-dd", "2023-02-29", ""),
            ])
    }

    @Test("times are written as by DateTimeFormatter")
    func writing() throws {
        let rows: [(String, Int64, String, String)] = [
            ("HH:mm[:ss[.SSS]] k K D DDD LLL", 0, "Z", "00:00:00.000 24 0 1 001 Jan"),
            ("X x xxx Z ZZZZ ZZZZZ", 0, "Z", "Z +00 +00:00 +0000 GMT Z"),
            ("X XXXX xxxxx ZZZZ", 0, "-01:02:03", "-0102 -010203 -01:02:03 GMT-01:02:03"),
            ("yyyy yyyyy y yy", 253_402_300_800_000, "Z", "+10000 10000 10000 00"),
            ("yyyy uuuu", -62_198_755_200_000, "Z", "0002 -0001"),
            ("h 'o''clock' ''", 0, "Z", "12 o'clock '"),
        ]
        for (pattern, time, zone, wanted) in rows {
            let rules = try #require(TimeZoneRules(fixed: zone))
            #expect(try TimePattern(pattern).format(time, in: rules) == wanted)
        }
        #expect(throws: TimeError.self) { try TimePattern(String(repeating: "[", count: 17)) }
    }

    @Test("each function has its dialect")
    func functions() async throws {
        let found = try await Shop().ask(
            "SELECT PARSE_DATE('15-JAN-85', 'dd-MMM-yy'), PARSE_TIMESTAMP('85', 'yy'), "
                + "PARSE_TIME('2400', 'Hmm[ss]'), FORMAT_DATE(DATE '2024-02-01', 'D[ yy]')")
        #expect(found == ["1985-01-15,2085-01-01T00:00:00.000,00:00:00.000,32 24"])
    }

    @Test(
        "ROWTIME comes from ISO 8601 text with fractions of any length",
        arguments: ["", ", TIMESTAMP_FORMAT = 'yyyy-MM-dd''T''HH:mm:ss[.SSSSSSS][.SSS][.S]XXXXX'"])
    func eventTime(pattern: String) async throws {
        let log = try LogStore.inMemory().log
        let rows = ["Z", ".2Z", ".345+00:00", ".6789012Z"].map { "('1970-01-01T00:00:01\($0)')" }
        let result = try await log.execute(
            sql: """
                CREATE STREAM raw (sent STRING)
                  WITH (KAFKA_TOPIC = 't', VALUE_FORMAT = 'JSON', PARTITIONS = 1);
                INSERT INTO raw VALUES \(rows.joined(separator: ", ")), ('soon');
                CREATE STREAM s (sent STRING)
                  WITH (KAFKA_TOPIC = 't', VALUE_FORMAT = 'JSON', TIMESTAMP = 'sent'\(pattern),
                    SKIP_SCHEMA_ERRORS = TRUE);
                SELECT ROWTIME FROM s
                """)
        #expect(result.rows.map(\.values) == [[1000], [1200], [1345], [1678]])
        #expect(result.warnings.joined().contains("1 record of t could not be decoded"))
    }
}
