internal import ApusHTTP
internal import ApusNetworking
package import ApusObjectStorage
package import ApusPrimitives

extension ObjectPage {
    /// Reads a response to ListObjectsV2. The keys are the bucket's, in the server's order.
    ///
    /// nil if the document is no such page. A listing that seems shorter than it is would make objects look deleted.
    package init?(listing document: Bytes) {
        guard let root = XMLElement(document), root.name == "ListBucketResult" else { return nil }
        self.init(entries: [])
        if root["IsTruncated"]?.text.trimmedOrNil == "true" {
            guard let token = root["NextContinuationToken"]?.text, !token.isEmpty else {
                return nil
            }
            next = token
        }
        // A server that ignores encoding-type=url does not say that it has encoded.
        let isEncoded = root["EncodingType"]?.text == "url"
        func decoded(_ element: XMLElement?) -> String? {
            guard isEncoded, let text = element?.text else { return element?.text }
            let spaced: [UInt8] = text.utf8.map { $0 == 0x2b ? 0x20 : $0 }
            return HTTPAddress.unescaped(String(decoding: spaced, as: UTF8.self))
        }
        for child in root.children {
            if child.name == "CommonPrefixes" {
                guard let folder = decoded(child["Prefix"]) else { return nil }
                folders.append(folder)
            } else if child.name == "Contents" {
                guard let key = decoded(child["Key"]), let size = Int(child["Size"]?.text ?? ""),
                    size >= 0, let modified = child["LastModified"]?.text.asTimestamp
                else { return nil }
                entries.append(Entry(key: key, size: size, modified: modified.rawValue))
            }
        }
    }
}
