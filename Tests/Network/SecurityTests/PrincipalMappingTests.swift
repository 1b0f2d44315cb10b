import ApusSecurity
import Testing

@Suite("ssl.principal.mapping.rules") struct PrincipalMappingTests {
    @Test(
        "the rules in Kafka's documentation give Kafka's names",
        arguments: [
            (
                "CN=serviceuser,OU=ServiceUsers,O=Unknown,L=Unknown,ST=Unknown,C=Unknown",
                "serviceuser"
            ),
            ("CN=adminUser,OU=Admin,O=Unknown,L=Unknown,ST=Unknown,C=Unknown", "adminuser@admin"),
            ("CN=a,OU=b,OU=ServiceUsers,OU=ServiceUsers", "a,OU=b"), ("O=x,cN=Bob.B-1", "bob.b"),
            ("O=Apus", "O=Apus"),
        ])
    func documented(subject: String, user: String) throws {
        let mapping = try PrincipalMapping(
            """
            RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/,
            RULE:^CN=(.*?),OU=(.*?),O=(.*?),L=(.*?),ST=(.*?),C=(.*?)$/$1@$2/L,
            RULE:^.*[Cc][Nn]=([a-zA-Z0-9.]*).*$/$1/L,
            DEFAULT
            """)
        #expect(try mapping.user(forSubject: subject) == user)
    }

    @Test(
        "replacements work as in Java",
        arguments: [
            (#"RULE:CN=(\w)\/(.)/$2\/\$1/U"#, "É/$1"), ("RULE:CN=(.).*/$12$4/", "a2$4"),
            ("RULE:CN=(?<n>.)(x)?.*/${n}$2/", "a"), ("RULE:.*/x/", "xx"), ("RULE:^.*$/x/", "x"),
            ("RULE:CN=(.*?)/<$1>/", "<>a/é"), (#"RULE:CN=a.\w/x/ , DEFAULT"#, "CN=a/é"),
            ("", "CN=a/é"),
        ])
    func replacements(rules: String, user: String) throws {
        #expect(try PrincipalMapping(rules).user(forSubject: "CN=a/é") == user)
    }

    @Test("a combining mark does not hide the comma before it")
    func codePoints() throws {
        let mapping = try PrincipalMapping("RULE:^CN=([^,]*),(.*)$/$2$1/")
        #expect(try mapping.user(forSubject: "CN=a,\u{301}b") == "\u{301}ba")
    }

    @Test("a subject that no rule matches whole, or that is too long, is refused")
    func unmatched() throws {
        let mapping = try PrincipalMapping("RULE:CN=(a*)/$1/")
        for subject in ["CN=ab", "CN=" + String(repeating: "a", count: 3000)] {
            #expect(throws: LoginRefused.self) { try mapping.user(forSubject: subject) }
        }
    }

    @Test(
        "a malformed rule is named",
        arguments: [
            "default", "DEFAULT/L", "RULE:a/b", "RULE:a/b/LU", "RULE:(/b/", "RULE:[z-a]/b/",
        ])
    func malformed(rule: String) throws {
        let error = try #require(throws: LoginRefused.self) {
            try PrincipalMapping("RULE:a/b/," + rule)
        }
        #expect(error.description.hasPrefix("rule 2: "))
    }
}
