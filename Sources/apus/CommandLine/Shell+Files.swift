internal import ApusArguments
internal import ApusPrimitives

extension Shell {
    func text(ofFile path: String) throws(UsageError) -> String { try saved(path).string }

    /// The entries of a Java properties file, in their order. None if `path` is nil.
    func properties(ofFile path: String?) throws(UsageError) -> [(name: String, value: String)] {
        guard let path else { return [] }
        let (properties, problems) = PropertiesFile.parse(try propertiesText(path), name: path)
        if let problem = problems.first { throw UsageError(reason: problem) }
        return properties.map { ($0.key, $0.value) }
    }

    /// A small file that a person saved. It may be a pipe.
    func saved(_ path: String) throws(UsageError) -> TypedText {
        do { return try files.readText(path, limit: 1 << 20) } catch { throw Self.refusal(error) }
    }

    func content(ofFile path: String) throws(UsageError) -> Bytes {
        do { return try files.readToEnd(path, limit: 1 << 20) } catch { throw Self.refusal(error) }
    }

    func propertiesText(_ path: String) throws(UsageError) -> String {
        do { return try files.readProperties(path, limit: 1 << 20) } catch {
            throw Self.refusal(error)
        }
    }

    private static func refusal(_ error: FileError) -> UsageError {
        let advice = error.code == FileError.notText ? "" : "; name a file that you can read"
        return UsageError(reason: "\(error)\(advice)")
    }
}
