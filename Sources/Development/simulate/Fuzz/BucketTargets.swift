internal import ApusPrimitives
internal import ApusS3

/// Targets that read what a bucket's server sends.
enum BucketTargets {
    static let all = [xml]

    private static let listing = """
        <?xml version="1.0"?><ListBucketResult xmlns="a"><IsTruncated>true</IsTruncated>\
        <NextContinuationToken>a&amp;&#x62;</NextContinuationToken><EncodingType>url</EncodingType>\
        <Contents><Key>a+%C3%A9</Key><Size>12</Size><ETag/><!-- a -->\
        <LastModified>2024-02-29T10:30:00.000Z</LastModified></Contents>\
        <CommonPrefixes><Prefix><![CDATA[b/]]></Prefix></CommonPrefixes></ListBucketResult>
        """

    private static let xml = FuzzTarget(
        name: "s3/xml", about: "read XML, and a page of a listing from it",
        examples: { [Bytes(listing), Bytes("<Error><Code>SlowDown</Code><a:b c='>'/></Error>")] },
        run: { bytes throws(FuzzTarget.Broken) in
            let page = ObjectPage(listing: bytes)
            if bytes == Bytes(listing), page?.entries.first?.key != "a é" {
                throw FuzzTarget.Broken(description: "an example without damage is refused")
            }
            if let page, page.next == "" || page.entries.contains(where: { $0.size < 0 }) {
                throw FuzzTarget.Broken(description: "a page that cannot be used is accepted")
            }
            if let root = XMLElement(bytes), depth(of: root) > XMLElement.depthLimit {
                throw FuzzTarget.Broken(description: "a document beyond the limit is accepted")
            }
        })

    private static func depth(of element: XMLElement) -> Int {
        1 + (element.children.map(depth).max() ?? 0)
    }
}
