internal import ApusConnectData
internal import ApusPrimitives

/// A table's columns, as the stream or a copy has them.
struct CapturedRelation {
    struct Column {
        let name: String
        let type: UInt32
        let modifier: Int32
        var isIdentity = false
    }

    let id: UInt32
    let name: CapturedName
    /// Whether the columns of the identity are those of an index. Otherwise they are all, or none.
    var isIdentifiedByIndex = false
    var columns: [Column] = []
}

/// Adds to a relation what only the catalog knows: types, defaults, NOT NULL, and the key. Used by one task.
///
/// The catalog may be newer than the relation, or no longer have the table. The relation decides where they differ.
/// No query locks a table, so a locked one does not hold up the stream.
struct CaptureCatalog {
    private struct Attribute {
        let column: CapturedRelation.Column
        let isOptional: Bool
        let isGenerated: Bool
        let isVirtual: Bool
        let defaultExpression: String?
        let existingValue: String?
    }

    let server: CaptureServer
    let warnings: CaptureWarnings
    /// Whether generated columns are sent only for the sake of keys and replica identities.
    let hidesGenerated: Bool

    /// The columns that the stream has for a table.
    nonisolated(nonsending) func relation(_ order: CopyOrder) async throws -> CapturedRelation {
        let sent = try await attributes(order.target.id).filter {
            guard let listed = order.columns else {
                return !$0.isGenerated || order.sendsGenerated && !$0.isVirtual
            }
            return listed.contains(exactly: $0.column.name)
        }
        var relation = CapturedRelation(
            id: order.target.id, name: order.target.name, columns: sent.map(\.column))
        relation.isIdentifiedByIndex = relation.columns.contains(where: \.isIdentity)
        return relation
    }

    /// - Parameters:
    ///   - earlier: the table's last shape, for what the catalog has lost.
    ///   - typeNames: the names that the stream has given to types.
    nonisolated(nonsending) func shape(
        of relation: CapturedRelation, earlier: CapturedShape? = nil,
        typeNames: [UInt32: String] = [:]
    )
        async throws -> CapturedShape
    {
        let attributes = try await attributes(relation.id)
        let types = try await types(of: relation)
        let sentNames = relation.columns.map(\.name)
        let stored = attributes.filter {
            !$0.isGenerated || sentNames.contains(exactly: $0.column.name)
        }
        var shape = CapturedShape(
            name: relation.name, columns: [], key: [], moneyDigits: server.moneyDigits)
        shape.ancestors = try await ancestors(of: relation.id).map { "\($0.name)" }
        shape.ancestors +=
            earlier?.ancestors.filter { !shape.ancestors.contains(exactly: $0) } ?? []
        if attributes.isEmpty, earlier == nil, !server.settings.columns.excluded.isEmpty {
            warnings.warn(
                "\(relation.name) has been dropped; if it was a partition, its records have the columns that are excluded only in its parent"
            )
        }
        var oldNames: [ExactString: String] = [:]
        for (index, sent) in relation.columns.enumerated() {
            var column = CapturedShape.Column(
                name: sent.name, type: Self.type(of: sent, types, typeNames),
                isIdentity: sent.isIdentity)
            // A column that has been renamed since is in the same place.
            let renamed = stored.dropFirst(index).first.flatMap { attribute in
                attribute.column.type != sent.type
                    || relation.columns.contains { $0.name.exact == attribute.column.name.exact }
                    ? nil : attribute
            }
            if let attribute = attributes.first(where: { $0.column.name.exact == sent.name.exact })
                ?? renamed
            {
                oldNames[attribute.column.name] = sent.name
                if attribute.column.name.exact == sent.name.exact {
                    column.isOptional = attribute.isOptional
                    column.isHidden = hidesGenerated && attribute.isGenerated
                    if attribute.column.type == sent.type {
                        column.defaultExpression = attribute.defaultExpression
                        column.existingValue = attribute.existingValue
                    }
                }
            } else if let known = earlier?.columns.first(where: { $0.name.exact == sent.name.exact }
            ) {
                column.isOptional = known.isOptional
                column.defaultExpression = known.defaultExpression
                column.existingValue = known.existingValue
                column.isHidden = known.isHidden
            }
            if relation.isIdentifiedByIndex, sent.isIdentity { column.isOptional = false }
            shape.columns.append(column)
        }
        let keyNames = try await key(of: relation.id)
        let unsent = attributes.first {
            $0.isGenerated && keyNames.contains(exactly: $0.column.name)
                && !sentNames.contains(exactly: $0.column.name)
        }
        if let unsent,
            !relation.isIdentifiedByIndex
                || relation.columns.allSatisfy({
                    !$0.isIdentity || keyNames.contains(exactly: $0.name)
                })
        {
            // Several rows would share what is left of the key.
            if server.settings.keyPatterns(of: "\(relation.name)").isEmpty {
                warnings.warn(
                    "the records of \(relation.name) have no key, because the server does not send the generated column "
                        + "\(unsent.column.name); name other columns in message.key.columns, with REPLICA IDENTITY FULL"
                )
            }
            return shape
        }
        let listed = keyNames.map { oldNames[$0] }
        shape.key =
            attributes.isEmpty || listed.contains(nil)
            ? earlier?.key ?? [] : listed.compactMap(\.self)
        if relation.isIdentifiedByIndex {
            // A deletion has only these columns, so no other key would name its row.
            let identity = relation.columns.filter(\.isIdentity).map(\.name)
            if shape.key.exactSet != identity.exactSet { shape.key = identity }
        } else if shape.key.isEmpty, attributes.isEmpty && earlier == nil || listed.contains(nil) {
            warnings.warn(
                "some changes of \(relation.name) have no key, because the table was dropped or got another key "
                    + "before they were read")
        }
        return shape
    }

    /// The tables that it is a partition of, or inherits from.
    nonisolated(nonsending) func ancestors(of table: UInt32) async throws
        -> [(name: CapturedName, isPartitioned: Bool)]
    {
        try await server.connection.catalogRows(
            """
            WITH RECURSIVE line (id) AS (SELECT inhparent FROM pg_inherits WHERE inhrelid = $1
                UNION SELECT inhparent FROM pg_inherits JOIN line ON inhrelid = id)
            SELECT nspname, relname, relkind = 'p' AS partitioned
            FROM line JOIN pg_class c ON c.oid = id JOIN pg_namespace n ON n.oid = relnamespace
            """, "\(table)"
        ).map {
            (
                CapturedName(schema: $0.text("nspname"), table: $0.text("relname")),
                $0.flag("partitioned")
            )
        }
    }

    /// A default names no column, so `pg_get_expr` does without the table, which it would lock. A partitioned table has no
    /// rows, so one of its partitions says what they have in an added column.
    private nonisolated(nonsending) func attributes(_ table: UInt32) async throws -> [Attribute] {
        try await server.connection.catalogRows(
            """
            WITH RECURSIVE family (id) AS (SELECT $1::oid UNION SELECT inhrelid FROM family
                JOIN pg_class ON oid = id AND relkind = 'p' JOIN pg_inherits ON inhparent = id)
            SELECT attname, atttypid, atttypmod, attnotnull, attgenerated,
                CASE WHEN attgenerated = '' THEN pg_get_expr(adbin, 0) END AS expression,
                (SELECT array_to_string(m.attmissingval, '') FROM pg_attribute m
                    WHERE m.attrelid = ANY (ARRAY(SELECT id FROM family)) AND m.attname = a.attname AND m.atthasmissing
                    LIMIT 1) AS existing,
                EXISTS (SELECT FROM pg_index i WHERE indrelid = attrelid AND attnum = ANY (indkey[:indnkeyatts - 1])
                    AND (indisreplident OR indisprimary AND relreplident = 'd')) AS identifies
            FROM pg_attribute a JOIN pg_class c ON c.oid = attrelid
                LEFT JOIN pg_attrdef ON adrelid = attrelid AND adnum = attnum
            WHERE attrelid = $1 AND attnum > 0 AND NOT attisdropped ORDER BY attnum
            """, "\(table)"
        ).map {
            Attribute(
                column: .init(
                    name: $0.text("attname"), type: $0.id("atttypid"),
                    modifier: Int32(clamping: $0.number("atttypmod")),
                    isIdentity: $0.flag("identifies")),
                isOptional: !$0.flag("attnotnull"), isGenerated: $0["attgenerated"] != "",
                isVirtual: $0["attgenerated"] == "v", defaultExpression: $0["expression"],
                existingValue: $0["existing"])
        }
    }

    /// The columns of the identity's index, or else of the primary key, or else of a unique index without nulls.
    nonisolated(nonsending) func key(of table: UInt32) async throws -> [String] {
        try await server.connection.catalogRows(
            """
            SELECT ARRAY(SELECT attname FROM unnest(indkey[:indnkeyatts - 1]) WITH ORDINALITY k (number, place)
                JOIN pg_attribute ON attrelid = indrelid AND attnum = number ORDER BY place) AS names
            FROM pg_index WHERE indrelid = $1 AND indisunique AND indisvalid AND indpred IS NULL AND indexprs IS NULL
                AND NOT EXISTS (SELECT FROM pg_attribute
                    WHERE attrelid = indrelid AND attnum = ANY (indkey[:indnkeyatts - 1]) AND NOT attnotnull)
            ORDER BY indisreplident DESC, indisprimary DESC, indexrelid::regclass::text LIMIT 1
            """, "\(table)"
        ).first?.list("names") ?? []
    }

    /// The columns' types, with those that they are made of.
    private nonisolated(nonsending) func types(of relation: CapturedRelation) async throws
        -> [UInt32: CatalogRow]
    {
        let rows = try await server.connection.catalogRows(
            """
            WITH RECURSIVE used (id) AS (SELECT unnest($1::oid[])
                UNION SELECT unnest(ARRAY[typbasetype, typelem]) FROM pg_type JOIN used ON oid = id)
            SELECT id, typname, typtype, typbasetype, typtypmod, typelem, typdelim, typinput = 'array_in'::regproc AS is_array,
                ARRAY(SELECT enumlabel FROM pg_enum WHERE enumtypid = id ORDER BY enumsortorder) AS labels
            FROM pg_type JOIN used ON oid = id
            """, "{\(relation.columns.map { "\($0.type)" }.joined(separator: ","))}")
        return Dictionary(rows.map { ($0.id("id"), $0) }) { first, _ in first }
    }

    private static func type(
        of column: CapturedRelation.Column, _ types: [UInt32: CatalogRow], _ names: [UInt32: String]
    ) -> CapturedType {
        var type = CapturedType(
            name: names[column.type] ?? "", kind: .dropped, modifier: column.modifier)
        type.declaredName = types[column.type]?["typname"] ?? type.name
        var id = column.type
        for _ in types.indices {
            guard let row = types[id] else { break }
            type.name = row.text("typname")
            type.hasCommas = row["typdelim"] == ","
            if row["typtype"] == "d", !type.isArray {
                type.isDomain = true
                if type.modifier < 0 { type.modifier = Int32(clamping: row.number("typtypmod")) }
                id = row.id("typbasetype")
            } else if row.flag("is_array"), !type.isArray {
                type.isArray = true
                id = row.id("typelem")
            } else {
                type.kind =
                    switch row.text("typtype") {
                    case "e": .enumeration((try? row.list("labels")) ?? [])
                    case "b", "r": .base
                    default: .other
                    }
                break
            }
        }
        return type
    }
}
