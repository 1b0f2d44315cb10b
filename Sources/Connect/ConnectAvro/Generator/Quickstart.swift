internal import ApusJSONText

/// The built-in schemas. They have the names, types and joining keys that tutorials query. The other values are our own.
enum Quickstart: String, CaseIterable {
    case clickstream
    case clickstreamCodes = "clickstream_codes"
    case clickstreamUsers = "clickstream_users"
    case orders, pageviews, ratings
    case shoes
    case shoeClickstream = "shoe_clickstream"
    case shoeCustomers = "shoe_customers"
    case shoeOrders = "shoe_orders"
    case stockTrades = "stock_trades"
    case users

    var keyField: String {
        switch self {
        case .clickstream: "ip"
        case .clickstreamCodes: "code"
        case .clickstreamUsers: "user_id"
        case .orders: "orderid"
        case .pageviews: "viewtime"
        case .ratings: "rating_id"
        case .shoes, .shoeCustomers: "id"
        case .shoeClickstream: "product_id"
        case .shoeOrders: "order_id"
        case .stockTrades: "symbol"
        case .users: "userid"
        }
    }

    var schema: JSONValue {
        switch self {
        case .clickstream: Self.clickstreamSchema
        case .clickstreamCodes: Self.codesSchema
        case .clickstreamUsers: Self.visitorsSchema
        case .orders: Self.ordersSchema
        case .pageviews: Self.pageviewsSchema
        case .ratings: Self.ratingsSchema
        case .shoes: Self.shoesSchema
        case .shoeClickstream: Self.shoeViewsSchema
        case .shoeCustomers: Self.shoeCustomersSchema
        case .shoeOrders: Self.shoeOrdersSchema
        case .stockTrades: Self.tradesSchema
        case .users: Self.usersSchema
        }
    }

    private static let userID = text(like: "User_[1-9]")
    /// Milliseconds of the year 2024.
    private static let moment = number("long", from: 1_704_067_200_000, below: 1_735_689_600_000)
    private static let firstName = text(among: "Amara", "Bruno", "Chen", "Dalia", "Emil", "Freya")
    private static let lastName = text(among: "Okafor", "Lindqvist", "Moreau", "Tanaka", "Silva")
    private static let address = text(like: #"(192\.0\.2|203\.0\.113)\.[1-9]"#)
    private static let shoeID = text(like: "shoe-[1-9][0-9]")
    private static let customerID = text(like: "customer-[1-9][0-9]")
    /// A second for each record, from the year 2024 on.
    private static let clock: JSONValue = [
        "type": "long", "logicalType": "timestamp-millis",
        "arg.properties": ["iteration": ["start": 1_704_067_200_000, "step": 1000]],
    ]
    private static let statuses = [
        (200, "OK"), (302, "Found"), (400, "Bad Request"), (404, "Not Found"),
        (405, "Method Not Allowed"), (500, "Internal Server Error"),
    ]

    private static let pageviewsSchema = record(
        "ksql.pageviews",
        [
            "viewtime": counter("long", step: 10), "userid": userID,
            "pageid": text(like: "Page_[1-9][0-9]"),
        ])

    private static let usersSchema = record(
        "ksql.users",
        [
            "registertime": moment, "userid": userID, "regionid": text(like: "Region_[1-9]"),
            "gender": text(among: "FEMALE", "MALE", "OTHER"),
        ])

    private static let ratingsSchema = record(
        "ksql.ratings",
        [
            "rating_id": counter("long"), "user_id": number("int", from: 1, below: 21),
            "stars": number("int", from: 1, below: 6),
            "route_id": number("int", from: 1, below: 5000),
            "rating_time": counter("long", step: 15),
            "channel": text(among: "web", "android", "iOS", "iOS-test"),
            "message": text(
                among: "We landed early and my bag did too", "Two hours at the gate without a word",
                "The crew was kind to my children", "My seat would not recline", "Good coffee",
                "I missed my connection", "Nothing to complain about"),
        ])

    private static let clickstreamSchema = record(
        "clickstream.events",
        [
            "ip": address,
            "userid": number("int", from: 1, below: 41), "remote_user": text(among: "-"),
            "time": counter("string", step: 10), "_time": counter("long", step: 10),
            "request": text(like: #"GET /(index|search|basket|help|account)\.html HTTP/1\.1"#),
            "status": typed("string", ["options": .array(statuses.map { .string("\($0.0)") })]),
            "bytes": text(like: "[1-9][0-9]{2,4}"), "referrer": text(among: "-"),
            "agent": text(
                among: "Mozilla/5.0 (X11; Linux x86_64) Firefox/128.0",
                "Mozilla/5.0 (iPhone) Safari/605.1", "curl/8.5.0"),
        ])

    private static let codesSchema = record(
        "clickstream.codes", ["code": "int", "definition": "string"],
        options: statuses.map { ["code": .integer($0), "definition": .string($1)] })

    private static let visitorsSchema = record(
        "clickstream.users",
        [
            "user_id": counter("int"), "username": text(like: "(swift|heron|wren|kite)_[1-9][0-9]"),
            "registered_at": moment,
            "first_name": firstName, "last_name": lastName,
            "city": text(among: "Lisbon", "Nairobi", "Osaka", "Oslo", "Toronto"),
            "level": text(among: "Silver", "Gold", "Platinum"),
        ])

    private static let ordersSchema = record(
        "ksql.orders",
        [
            "ordertime": moment, "orderid": counter("int", start: 0),
            "itemid": text(like: "Item_[1-9][0-9]?"),
            "orderunits": number("double", from: 1, below: 12),
            "address": record(
                "address",
                [
                    "city": text(like: "City_[1-9][0-9]?"), "state": text(like: "State_[1-9]"),
                    "zipcode": number("long", from: 10_000, below: 100_000),
                ]),
        ])

    private static let tradesSchema = record(
        "ksql.StockTrade",
        [
            "side": text(among: "BUY", "SELL"), "quantity": number("int", from: 1, below: 4000),
            "symbol": text(among: "APUS", "HRON", "KITE", "LARK", "TERN", "WREN"),
            "price": number("int", from: 10, below: 900), "account": text(like: "ACC10[1-4]"),
            "userid": userID,
        ])

    private static let shoesSchema = record(
        "shoes.shoe_product",
        [
            "id": shoeID, "brand": text(among: "Heron", "Kestrel", "Plover", "Wagtail"),
            "name": text(like: "(Trail|Court|City|Track) (Runner|Walker|Boot) [1-9]"),
            "sale_price": number("int", from: 2500, below: 18_000),
            "rating": number("double", from: 1, below: 5),
        ])

    private static let shoeCustomersSchema = record(
        "shoes.shoe_customers",
        [
            "id": customerID, "first_name": firstName, "last_name": lastName,
            "email": text(like: #"[a-z]{6}@example\.com"#),
            "phone": text(like: "[2-9]0[1-9]-555-01[0-9]{2}"),
            "street_address": text(like: "[1-9][0-9] (Mill|Harbor|Orchard) (Road|Lane)"),
            "state": text(among: "Maine", "Ohio", "Oregon", "Texas", "Utah"),
            "zip_code": text(like: "[1-9][0-9]{4}"), "country": text(among: "United States"),
            "country_code": text(among: "US"),
        ])

    private static let shoeOrdersSchema = record(
        "shoes.shoe_orders",
        ["order_id": counter("int"), "product_id": shoeID, "customer_id": customerID, "ts": clock])

    private static let shoeViewsSchema = record(
        "shoes.shoe_clickstream",
        [
            "product_id": shoeID, "user_id": customerID,
            "view_time": number("int", from: 1, below: 180),
            "page_url": text(like: #"https://example\.com/shoes/[a-z]{6}"#), "ip": address,
            "ts": clock,
        ])

    private static func record(
        _ name: String, _ fields: KeyValuePairs<String, JSONValue>, options: [JSONValue]? = nil
    ) -> JSONValue {
        var members: JSONMembers = ["type": "record", "name": .string(name)]
        members["fields"] = .array(fields.map { ["name": .string($0), "type": $1] })
        members["arg.properties"] = options.map { ["options": .array($0)] }
        return .object(members)
    }

    private static func typed(_ type: JSONValue, _ properties: JSONValue) -> JSONValue {
        ["type": type, "arg.properties": properties]
    }

    private static func text(like pattern: JSONValue) -> JSONValue {
        typed("string", ["regex": pattern])
    }

    private static func text(among options: JSONValue...) -> JSONValue {
        typed("string", ["options": .array(options)])
    }

    private static func number(_ type: JSONValue, from minimum: JSONValue, below end: JSONValue)
        -> JSONValue
    {
        typed(type, ["range": ["min": minimum, "max": end]])
    }

    private static func counter(_ type: JSONValue, start: JSONValue = 1, step: JSONValue = 1)
        -> JSONValue
    {
        typed(type, ["iteration": ["start": start, "step": step]])
    }
}
