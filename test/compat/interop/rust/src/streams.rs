//! The steps with JetStream.

use async_nats::jetstream::{consumer::pull, kv, object_store, stream, Context};
use futures::StreamExt;
use tokio::io::AsyncReadExt;

use crate::{expect, Result};

pub async fn store(js: &Context) -> Result<()> {
    js.create_stream(stream::Config { name: "S".into(), ..Default::default() }).await?;
    for sequence in 1..=3 {
        let ack = js.publish("S", sequence.to_string().into()).await?.await?;
        expect("sequence", ack.sequence, sequence)?;
    }
    Ok(())
}

pub async fn consume(js: &Context) -> Result<()> {
    let config = pull::Config { durable_name: Some("C".into()), ..Default::default() };
    let mut consumer = js.get_stream("S").await?.create_consumer(config).await?;
    let mut messages = consumer.messages().await?;
    for body in ["1", "2", "3"] {
        let message = messages.next().await.ok_or("the consumer ended")??;
        expect("body", &message.payload[..], body.as_bytes())?;
        message.double_ack().await?;
    }
    expect("acknowledged", consumer.info().await?.ack_floor.stream_sequence, 3)
}

pub async fn keys(js: &Context) -> Result<()> {
    let bucket = js.create_key_value(kv::Config { bucket: "K".into(), ..Default::default() }).await?;
    let revision = bucket.put("key", "old".into()).await?;
    bucket.update("key", "new".into(), revision).await?;
    expect("a stale update fails", bucket.update("key", "stale".into(), revision).await.is_err(), true)?;
    expect("value", bucket.get("key").await?, Some("new".into()))
}

pub async fn objects(js: &Context) -> Result<()> {
    let bucket = js.create_object_store(object_store::Config { bucket: "O".into(), ..Default::default() }).await?;
    let sent = b"chunks ".repeat(50_000);
    bucket.put("object", &mut &sent[..]).await?;
    let mut got = Vec::new();
    bucket.get("object").await?.read_to_end(&mut got).await?;
    expect("the object is whole", got == sent, true)
}
