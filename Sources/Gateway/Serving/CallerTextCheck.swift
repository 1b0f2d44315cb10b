internal import ApusPrimitives
internal import ApusSecurity

/// For the fuzzer: reads a text as each thing that a caller may put into a parameter or a header field.
package enum CallerTextCheck {
    /// Returns whether anything accepted it, or nil if a cursor that was accepted is not written back the same.
    package static func accepts(_ text: String) -> Bool? {
        if let cursor = TopicCursor(text) { return TopicCursor(cursor.text) == cursor ? true : nil }
        let key = Credential.Key("", salt: Secret(""))
        let credential = try? Credential(text, key: key, mechanism: "PLAIN", subjectClaim: "sub")
        return credential != nil || Timestamp(iso8601: text) != nil
    }
}
