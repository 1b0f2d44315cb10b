internal import ApusGateway
internal import ApusHTTP
internal import ApusJSONText
internal import ApusNetworking
internal import ApusPrimitives

/// Targets that read JSON and HTTP requests. What a stream holds must not depend on how it is cut.
enum TextTargets {
    static let all: [FuzzTarget] = [documents, sequences, requests, callerTexts]

    private static let limits = JSONLimits(bytes: 1 << 16, depth: 20, values: 1000)
    private static let document =
        #"{"a":[1,-2.5e+3,true,false,null,[],{}],"é\u00e9":{"b":"x\n\"\\\ud83d\ude00"},"c":0.1}"#

    private static func require(_ holds: Bool, _ broken: String) throws(FuzzTarget.Broken) {
        if !holds { throw FuzzTarget.Broken(description: broken) }
    }

    private static func pieces(of bytes: Bytes, size: Int) -> [Bytes] {
        stride(from: 0, to: bytes.count, by: size).map {
            bytes.slice($0..<min($0 + size, bytes.count))
        }
    }

    // MARK: JSON

    private static let documents = FuzzTarget(
        name: "json/documents", about: "read JSON, write it in each form, and read that",
        examples: { [Bytes(document), Bytes("\u{feff} [\r\n\"\"\t] ")] },
        run: { bytes throws(FuzzTarget.Broken) in
            _ = try? JSONValue(bytes, limits: .forgiving)
            guard let value = try? JSONValue(bytes, limits: limits) else {
                return try require(bytes != Bytes(document), "an example is refused")
            }
            for text in [value.bytes(), value.bytes(.pretty, escaping: .terminal)]
                + [value.bytes(escaping: .ascii)]
            {
                let again = try? JSONValue(text)
                try require(again?.bytes() == value.bytes(), "what was written reads differently")
            }
            try require(values(in: [bytes]) == [value], "a sequence reads the document differently")
        })

    /// Nil stands for an error.
    private static func values(in pieces: [Bytes]) -> [JSONValue?] {
        var reader = JSONSequenceReader(limits: limits)
        var found: [JSONValue?] = []
        do {
            for piece in pieces {
                reader.append(piece)
                while let value = try reader.next() { found.append(value) }
            }
            while let value = try reader.finish() { found.append(value) }
        } catch {
            found.append(nil)
        }
        return found
    }

    private static let sequences = FuzzTarget(
        name: "json/sequences", about: "read a run of JSON values, whole and in pieces",
        examples: { [Bytes("\(document)\r\n\(document)\"a\" 12 [3]null")] },
        run: { bytes throws(FuzzTarget.Broken) in
            let cut = values(in: pieces(of: bytes, size: 1 + bytes.count % 7))
            try require(cut == values(in: [bytes]), "the values depend on the pieces")
        })

    // MARK: HTTP

    /// Nil stands for a refusal.
    private static func requests(in pieces: [Bytes]) -> [HTTPRequest?] {
        var parser = HTTPRequestParser(bodyLimit: 1000)
        var found: [HTTPRequest?] = []
        for piece in pieces {
            parser.append(piece)
            while case let step = parser.next(), step != .needsMore {
                guard case .request(let request) = step else { return found + [nil] }
                found.append(request)
            }
        }
        return found
    }

    private static let exchanges = [
        "GET http://h/a%2Fb/?x=1+%32&y HTTP/1.1\r\nHost: [::1]:80\r\nOrigin: http://h\r\n\r\n",
        "POST /a HTTP/1.0\r\nConnection: keep-alive\r\nContent-Length: 3\r\n\r\nabc",
        "PUT /b HTTP/1.1\r\nHost: h\r\nExpect: 100-continue\r\nTransfer-Encoding: chunked\r\n\r\n"
            + "2;a=b\r\nab\r\nA\r\n0123456789\r\n0\r\nA: b\r\n\r\n",
    ]

    private static let requests = FuzzTarget(
        name: "http/requests", about: "read HTTP requests, whole and in pieces",
        examples: { exchanges.map { Bytes($0) } + [Bytes(exchanges.joined())] },
        run: { bytes throws(FuzzTarget.Broken) in
            let whole = requests(in: [bytes])
            let cut = requests(in: pieces(of: bytes, size: 1 + bytes.count % 7))
            try require(cut == whole, "the requests depend on the pieces")
            if bytes == Bytes(exchanges.joined()) {
                try require(whole.compactMap(\.self).count == 3, "an example is refused")
            }
            for case let request? in whole {
                _ = (request.segments, request.query["x"], request.hasSafeHost(allowing: []))
                let length = request.bodyLength ?? request.body.count
                try require(request.body.count == length, "a body has another length than stated")
            }
        })

    private static let callerExamples = [
        "ASuUWSdI5kozoxyrYNHDTnoDAbBPEi0", "2024-05-01T12:30:00.1234+02:00", "Basic YWRhOmE6MQ==",
        "Bearer \(SampleKeys.rsaToken)",
    ].map { Bytes($0) }

    private static let callerTexts = FuzzTarget(
        name: "http/callers", about: "read cursors, times and Authorization fields",
        examples: { callerExamples },
        run: { bytes throws(FuzzTarget.Broken) in
            let isAccepted = CallerTextCheck.accepts(String(decoding: bytes.array, as: UTF8.self))
            try require(isAccepted != nil, "a cursor is not written as it was read")
            try require(
                isAccepted == true || !callerExamples.contains(bytes), "an example is refused")
        })
}
