internal import ApusConnectData
internal import ApusJSONText
internal import ApusPrimitives

extension SearchServers {
    /// The response to a request, or the result of one item of a bulk request.
    struct Response {
        private static let documentFaults = [
            "action_request_validation_exception", "document_parsing_exception", "mapper_exception",
            "mapper_parsing_exception", "parse_exception", "strict_dynamic_mapping_exception",
            "x_content_parse_exception",
        ]
        /// They have status 400 or 403, but operators cause them for a while, as for a snapshot or a change of settings.
        private static let pauses = ["cluster_block_exception", "index_closed_exception"]

        let status: Int
        /// Null if the body is not JSON.
        let json: JSONValue

        var isSuccess: Bool { (200..<300).contains(status) }
        var errorType: String? { json["error"]?["type"]?.text }
        var isMissingDocument: Bool { errorType == "document_missing_exception" }
        private var reason: String { json["error"]?["reason"]?.text ?? "" }

        /// The document's version, if a conflict names it.
        var storedVersion: Int64? { HeldConflicts.storedVersion(in: reason) }

        /// Such as `400 mapper_parsing_exception: failed to parse`.
        var summary: String {
            let error = json["error"]
            let texts = [errorType, error?["reason"]?.text, error?["caused_by"]?["reason"]?.text]
            let words = texts.compactMap { $0.map { String($0.prefix(400)) } }
            return "status \(status) \(words.joined(separator: ": "))".printable
        }

        /// A good login is refused too while the server's store of users is away.
        var mayPass: Bool {
            [401, 408, 429].contains(status) || status >= 500
                || Self.pauses.contains(errorType ?? "")
        }

        /// Whether an item was refused for its own document. The server also uses status 400 for faults of the index, which
        /// meet every document.
        var blamesDocument: Bool {
            guard status == 400, let type = errorType else { return false }
            guard type == "illegal_argument_exception" else {
                return Self.documentFaults.contains(type)
            }
            return !["no write index", "pipeline with id", "only write ops", "Validation Failed"]
                .contains { reason.hasPrefix($0) }
        }

        /// The results of a bulk request with so many items.
        func items(count: Int) throws(ConnectError) -> [Response] {
            guard isSuccess, let items = json["items"]?.elements, items.count == count else {
                // A body without a length may have been cut off.
                throw ConnectError(
                    mayPass || isSuccess && json.isNull ? .outage : .failure,
                    "a bulk request did not get a result for each item: \(summary)")
            }
            return items.map { item in
                let result = item.members?.first?.value ?? .null
                return Response(status: result["status"]?.int ?? 0, json: result)
            }
        }
    }
}
