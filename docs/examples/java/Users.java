// SPDX-License-Identifier: Apache-2.0
// Documents and a unique index on generated gRPC stubs alone. ../README.md shows how to build it.
//
// usage: java Users ADDRESS KEYSPACE
import io.grpc.ManagedChannel;
import io.grpc.ManagedChannelBuilder;
import java.util.concurrent.TimeUnit;
import lightcone.v1.DataGrpc;
import lightcone.v1.Lightcone.*;

public final class Users {
    private final ManagedChannel channel;
    private final String keyspace;

    private Users(ManagedChannel channel, String keyspace) {
        this.channel = channel;
        this.keyspace = keyspace;
    }

    private DataGrpc.DataBlockingStub stub() {
        return DataGrpc.newBlockingStub(channel).withDeadlineAfter(30, TimeUnit.SECONDS);
    }

    // Each call indexes a part of the existing documents.
    private void createEmailIndex() {
        var index = IndexDefinition.newBuilder().setName("email").setUnique(true)
                .addFields(IndexField.newBuilder().setPath("email").setType("string"));
        var request = IndexChangeRequest.newBuilder().setKeyspace(keyspace).setCollection("users").setCreate(index);
        IndexChangeResponse progress;
        do {
            progress = stub().indexChange(request.build());
            request.setIndexId(progress.getIndexId());
        } while (!progress.getDone());
    }

    // A rejection is a response, not an error. To retry after an error, set a txn_id and keep it.
    private void write(String name, DocMutation.Builder write) {
        write.setCollection("users").setKey(DocKey.newBuilder().setText(name));
        var response = stub().docWrite(DocWriteRequest.newBuilder().setKeyspace(keyspace).addWrites(write).build());
        boolean committed = response.getResult() == CommitResult.COMMIT_RESULT_COMMITTED;
        System.out.println(name + ": " + (committed ? "written" : response.getRejection().getReason()));
    }

    // Values are JSON text, so a string has its quotes.
    private void findByEmail(String json) {
        var request = DocFindRequest.newBuilder().setKeyspace(keyspace).setCollection("users").setIndex("email").addValues(json);
        for (Document document : stub().docFind(request.build()).getDocumentsList()) {
            System.out.println(document.getKey().getText() + ": " + document.getJson());
        }
    }

    public static void main(String[] args) {
        var channel = ManagedChannelBuilder.forTarget(args[0]).usePlaintext().build();
        try {
            var users = new Users(channel, args[1]);
            users.createEmailIndex();
            users.write("ann", DocMutation.newBuilder().setInsert("{\"email\":\"ann@example.com\",\"logins\":0}"));
            users.write("bob", DocMutation.newBuilder().setInsert("{\"email\":\"ann@example.com\"}"));
            users.write("ann", DocMutation.newBuilder().setUpdate(DocUpdate.newBuilder()
                    .setPatch("{\"city\":\"Oslo\"}")
                    .addAdd(DocField.newBuilder().setPath("logins").setJson("1"))));
            users.findByEmail("\"ann@example.com\"");
        } finally {
            channel.shutdownNow();
        }
    }
}
